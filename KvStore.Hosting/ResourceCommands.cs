using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>
/// The commands that an operator can run from the Aspire dashboard or with <c>aspire resource</c>. Each one returns a
/// message and the node's JSON response. Arguments have no defaults, so that omitting one cannot silently change a
/// setting.
/// </summary>
internal static class ResourceCommands
{
    private const string TransferLeadershipDescription =
        "Transfers leadership to the node once it has been caught up for two seconds.";

    private const string IsolateDescription = "Partitions the node from its peers for a while. It keeps running.";

    /// <summary>Adds the cluster-wide commands, replacing any that were added for an earlier set of nodes.</summary>
    public static IResourceBuilder<KvStoreResource> WithClusterCommands(this IResourceBuilder<KvStoreResource> builder)
    {
        var cluster = builder.Resource;
        var nodeInput = new InteractionInput
        {
            Name = "node",
            Label = "Node",
            InputType = InputType.Choice,
            Required = true,
            Options = [.. cluster.Nodes.Select(node => KeyValuePair.Create(node.Id, node.Id))],
        };
        return builder
            .WithApiCommand(
                name: "set-quorum",
                displayName: "Set write quorum",
                icon: "PeopleTeam",
                description: "Sets how many followers must acknowledge a write before it succeeds.",
                arguments: [CreateNumberInput("quorum", "Number of followers", placeholder: "3")],
                context => SetQuorumAsync(cluster, context))
            .WithApiCommand(
                name: "set-lag",
                displayName: "Set simulated lag",
                icon: "Timer",
                description: "Each follower makes a write visible and acknowledges it after a random delay.",
                arguments:
                [
                    CreateNumberInput("min", "Minimum delay (ms)", placeholder: "0"),
                    CreateNumberInput("max", "Maximum delay (ms)", placeholder: "1000"),
                ],
                context => SetLagAsync(cluster, context))
            .WithApiCommand(
                name: "hand-over",
                displayName: "Transfer leadership",
                icon: "Crown",
                TransferLeadershipDescription,
                arguments: [nodeInput],
                context => TransferLeadershipAsync(GetSelectedNode(context), context))
            .WithApiCommand(
                name: "cut-off",
                displayName: "Isolate a node",
                icon: "PlugDisconnected",
                IsolateDescription,
                arguments: [nodeInput, CreateDurationInput()],
                context => IsolateAsync(GetSelectedNode(context), context));

        KvStoreNodeResource GetSelectedNode(ExecuteCommandContext context) =>
            cluster.Nodes.Single(node => node.Id == context.Arguments.GetString("node"));
    }

    /// <summary>Adds the commands that act on one node.</summary>
    public static IResourceBuilder<KvStoreNodeResource> WithNodeCommands(
        this IResourceBuilder<KvStoreNodeResource> builder)
    {
        var node = builder.Resource;
        return builder
            .WithApiCommand(
                name: "hand-over",
                displayName: "Make leader",
                icon: "Crown",
                TransferLeadershipDescription,
                arguments: [],
                context => TransferLeadershipAsync(node, context))
            .WithApiCommand(
                name: "pause",
                displayName: "Pause replication",
                icon: "Pause",
                description: "Stops replication to this follower until it is resumed.",
                arguments: [],
                context => PauseAsync(node, context))
            .WithApiCommand(
                name: "resume",
                displayName: "Resume replication",
                icon: "Play",
                description: "Resumes replication to this follower, which then catches up.",
                arguments: [],
                context => ResumeAsync(node, context))
            .WithApiCommand(
                name: "cut-off",
                displayName: "Isolate",
                icon: "PlugDisconnected",
                IsolateDescription,
                arguments: [CreateDurationInput()],
                context => IsolateAsync(node, context))
            .WithApiCommand(
                name: "crash",
                displayName: "Crash",
                icon: "Flash",
                description: "Kills the process, like kill -9. Start restarts the node with its data.",
                arguments: [],
                context => CrashAsync(node, context));
    }

    /// <summary>
    /// Adds the command that returns the cluster page's login link. The link contains a secret, so it cannot be one of
    /// the resource's URLs, which <c>aspire export</c> includes.
    /// </summary>
    public static IResourceBuilder<KvStorePageResource> WithPageCommands(
        this IResourceBuilder<KvStorePageResource> builder)
    {
        return builder.WithCommand("login-link", "Log in", GetLoginLinkAsync, new CommandOptions
        {
            Description = "Shows the cluster page's login link.",
            IconName = "Key",
            IsHighlighted = true,
        });

        async Task<ExecuteCommandResult> GetLoginLinkAsync(ExecuteCommandContext context)
        {
            var link = await builder.Resource.LoginLink.GetValueAsync(context.CancellationToken);
            return CommandResults.Success(
                "Open this link to log in.", link!, CommandResultFormat.Text, displayImmediately: true);
        }
    }

    private static async Task<ExecuteCommandResult> SetQuorumAsync(
        KvStoreResource cluster, ExecuteCommandContext context)
    {
        var body = new { quorum = context.Arguments.GetInt32("quorum") };
        var response = await PostToLeaderAsync(cluster, "/config/quorum", body, context);
        var quorum = response.GetProperty("new_quorum");
        var followers = response.GetProperty("total_followers");
        return Success($"{quorum} of {followers} followers must acknowledge a write.", response);
    }

    private static async Task<ExecuteCommandResult> SetLagAsync(KvStoreResource cluster, ExecuteCommandContext context)
    {
        var body = new
        {
            min_delay_ms = context.Arguments.GetInt32("min"),
            max_delay_ms = context.Arguments.GetInt32("max"),
        };
        var response = await PostToLeaderAsync(cluster, "/config/lag", body, context);
        var minMs = response.GetProperty("min_delay_ms");
        var maxMs = response.GetProperty("max_delay_ms");
        return Success($"The simulated lag is {minMs} to {maxMs} ms.", response);
    }

    private static async Task<ExecuteCommandResult> TransferLeadershipAsync(
        KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var response = await PostToLeaderAsync(node.Cluster, $"/admin/handover/{node.Id}", body: null, context);
        return Success($"{node.Id} is now the leader.", response);
    }

    private static async Task<ExecuteCommandResult> PauseAsync(KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var path = $"/admin/replication/{node.Id}/pause";
        var response = await PostToLeaderAsync(node.Cluster, path, body: null, context);
        return Success($"Replication to {node.Id} is paused.", response);
    }

    private static async Task<ExecuteCommandResult> ResumeAsync(KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var path = $"/admin/replication/{node.Id}/resume";
        var response = await PostToLeaderAsync(node.Cluster, path, body: null, context);
        return Success($"Replication to {node.Id} has resumed.", response);
    }

    private static async Task<ExecuteCommandResult> IsolateAsync(
        KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var seconds = context.Arguments.GetInt32("seconds");
        var response = await ClusterClient.SendAsync(
            node, HttpMethod.Post, $"/admin/cut/{seconds}", body: null, context.CancellationToken);
        return Success($"{node.Id} is isolated for {seconds} s.", response);
    }

    private static async Task<ExecuteCommandResult> CrashAsync(KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var nodeInfo = await ClusterClient.SendAsync(node, HttpMethod.Get, "/", body: null, context.CancellationToken);
        using var process = Process.GetProcessById(nodeInfo.GetProperty("pid").GetInt32());
        process.Kill();
        return Success($"{node.Id} was killed. Use Start to restart it.", nodeInfo);
    }

    private static Task<JsonElement> PostToLeaderAsync(
        KvStoreResource cluster, string path, object? body, ExecuteCommandContext context) =>
        ClusterClient.SendToLeaderAsync(cluster, HttpMethod.Post, path, body, context.CancellationToken);

    private static ExecuteCommandResult Success(string message, JsonElement response) =>
        CommandResults.Success(message, response.GetRawText(), CommandResultFormat.Json);

    private static InteractionInput CreateDurationInput() =>
        CreateNumberInput("seconds", "Duration (s)", placeholder: "20");

    private static InteractionInput CreateNumberInput(string name, string label, string placeholder) => new()
    {
        Name = name,
        Label = label,
        InputType = InputType.Number,
        Placeholder = placeholder,
        Required = true,
    };

    // Adds a command that calls the nodes' HTTP API. The command is enabled only while the resource is running, and
    // reports a failed request with the node's own error message.
    private static IResourceBuilder<T> WithApiCommand<T>(
        this IResourceBuilder<T> resource,
        string name,
        string displayName,
        string icon,
        string description,
        InteractionInput[] arguments,
        Func<ExecuteCommandContext, Task<ExecuteCommandResult>> execute)
        where T : IResource
    {
        return resource.WithCommand(name, displayName, ExecuteAsync, new CommandOptions
        {
            Description = description,
            IconName = icon,
            Arguments = arguments,
            UpdateState = context => context.ResourceSnapshot.State?.Text == KnownResourceStates.Running
                ? ResourceCommandState.Enabled
                : ResourceCommandState.Disabled,
        });

        async Task<ExecuteCommandResult> ExecuteAsync(ExecuteCommandContext context)
        {
            try
            {
                return await execute(context);
            }
            catch (DistributedApplicationException e)
            {
                return CommandResults.Failure(e.Message);
            }
        }
    }
}
