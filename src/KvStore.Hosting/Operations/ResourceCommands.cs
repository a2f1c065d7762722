using System.Text.Json;
using System.Text.Json.Serialization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;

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

    private const string RemoveDescription = "Removes the node from the cluster's members. Its data stays on disk.";

    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    };

    /// <summary>Adds the cluster-wide commands, replacing any that were added for an earlier set of nodes.</summary>
    internal static IResourceBuilder<KvStoreResource> WithClusterCommands(
        this IResourceBuilder<KvStoreResource> builder)
    {
        var cluster = builder.Resource;
        var memberInput = CreateNodeInput(cluster, allowsOtherNodes: true);
        var ownNodeInput = CreateNodeInput(cluster, allowsOtherNodes: false);
        return builder
            .WithApiCommand(
                name: "backup",
                displayName: "Back up now",
                icon: "CloudArrowUp",
                description: "Adds a snapshot to the backups that WithBackup enables.",
                arguments: [],
                context => BackUpAsync(cluster, context))
            .WithApiCommand(
                name: "set-quorum",
                displayName: "Set write quorum",
                icon: "PeopleTeam",
                description: "Sets how many followers must acknowledge a write before it succeeds.",
                arguments: [CreateNumberInput("quorum", "Number of followers", placeholder: "3")],
                context => SetQuorumAsync(cluster, context),
                RequireFollowers)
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
                context => SetLagAsync(cluster, context),
                RequireFollowers)
            .WithApiCommand(
                name: "hand-over",
                displayName: "Transfer leadership",
                icon: "Crown",
                TransferLeadershipDescription,
                arguments: [memberInput],
                context => TransferLeadershipAsync(cluster, context.Arguments.GetString("node")!, context),
                RequireFollowers)
            .WithApiCommand(
                name: "cut-off",
                displayName: "Isolate a node",
                icon: "PlugDisconnected",
                IsolateDescription,
                arguments: [ownNodeInput, CreateDurationInput()],
                context => IsolateAsync(GetSelectedNode(context), context),
                RequireFollowers)
            .WithApiCommand(
                name: "remove-member",
                displayName: "Remove a member",
                icon: "SubtractCircle",
                RemoveDescription,
                arguments: [memberInput],
                context => RemoveMemberAsync(cluster, context.Arguments.GetString("node")!, context),
                RequireFollowers);

        KvStoreNodeResource GetSelectedNode(ExecuteCommandContext context) =>
            cluster.Nodes.Single(node => node.Id == context.Arguments.GetString("node"));

        ResourceCommandState RequireFollowers(CustomResourceSnapshot snapshot) =>
            cluster.Status.Nodes.Count == 1 ? ResourceCommandState.Disabled : RequireRunning(snapshot);
    }

    internal static IResourceBuilder<KvStoreNodeResource> WithNodeCommands(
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
                context => TransferLeadershipAsync(node.Cluster, node.Id, context))
            .WithApiCommand(
                name: "pause",
                displayName: "Pause replication",
                icon: "Pause",
                description: "Stops replication to this follower until it is resumed.",
                arguments: [],
                context => SetPausedAsync(node, isPaused: true, context))
            .WithApiCommand(
                name: "resume",
                displayName: "Resume replication",
                icon: "Play",
                description: "Resumes replication to this follower, which then catches up.",
                arguments: [],
                context => SetPausedAsync(node, isPaused: false, context))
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
                context => CrashAsync(node, context))
            .WithApiCommand(
                name: "remove-member",
                displayName: "Remove from cluster",
                icon: "SubtractCircle",
                RemoveDescription,
                arguments: [],
                context => RemoveMemberAsync(node.Cluster, node.Id, context),
                _ => GetRemoveState(node),
                confirmation: $"Remove {node.Id} from the cluster? You can add it back later.")
            .WithApiCommand(
                name: "add-member",
                displayName: "Add to cluster",
                icon: "AddCircle",
                description: "Makes the node a member again. It catches up, and then votes.",
                arguments: [],
                context => AddMemberAsync(node, context),
                snapshot => GetAddState(node, snapshot));
    }

    /// <summary>
    /// Adds the command that returns the cluster page's login link. The link contains a secret, so it cannot be one of
    /// the resource's URLs, which <c>aspire export</c> includes.
    /// </summary>
    internal static IResourceBuilder<KvStorePageResource> WithPageCommands(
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
        var quorum = context.Arguments.GetInt32("quorum");
        var token = context.CancellationToken;
        var change = await cluster.SendToLeaderAsync(
            (client, leader) => client.SetWriteQuorumAsync(leader.Address, quorum, token), token);
        return Success($"{change.NewQuorum} of {change.TotalFollowers} followers must acknowledge a write.", change);
    }

    private static async Task<ExecuteCommandResult> SetLagAsync(KvStoreResource cluster, ExecuteCommandContext context)
    {
        var wanted = new LagInfo(context.Arguments.GetInt32("min"), context.Arguments.GetInt32("max"));
        var token = context.CancellationToken;
        var lag = await cluster.SendToLeaderAsync(
            (client, leader) => client.SetLagAsync(leader.Address, wanted, token), token);
        return Success($"The simulated lag is {lag.MinDelayMs} to {lag.MaxDelayMs} ms.", lag);
    }

    private static async Task<ExecuteCommandResult> BackUpAsync(KvStoreResource cluster, ExecuteCommandContext context)
    {
        var token = context.CancellationToken;
        var backup = await cluster.SendToLeaderAsync(
            (client, leader) => client.CreateBackupAsync(leader.Address, token), token);
        return Success($"Backed up the cluster at index {backup.Version}.", backup);
    }

    private static async Task<ExecuteCommandResult> RemoveMemberAsync(
        KvStoreResource cluster, string id, ExecuteCommandContext context)
    {
        var token = context.CancellationToken;
        var removal = new MemberRemoval(id);
        var members = await cluster.SendToLeaderAsync(
            (client, leader) => removal.SendAsync(client, leader, token), token);
        await ClusterMonitor.RefreshAsync(cluster, context.Services, token);
        return Success($"{id} was removed from the cluster.", members);
    }

    private static async Task<ExecuteCommandResult> AddMemberAsync(
        KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var member = new MemberBody(node.Id, KvStoreNodeResource.GetPeerUrl(node.Id));
        var token = context.CancellationToken;
        var members = await node.Cluster.SendToLeaderAsync(
            (client, leader) => client.AddMemberAsync(leader.Address, member, token), token);
        await ClusterMonitor.RefreshAsync(node.Cluster, context.Services, token);
        return Success($"{node.Id} was added, and becomes a voter once it has caught up.", members);
    }

    private static async Task<ExecuteCommandResult> TransferLeadershipAsync(
        KvStoreResource cluster, string id, ExecuteCommandContext context)
    {
        var token = context.CancellationToken;
        var response = await cluster.SendToLeaderAsync(
            (client, leader) => client.TransferLeadershipAsync(leader.Address, id, token), token);
        return Success($"{id} is now the leader.", response);
    }

    private static async Task<ExecuteCommandResult> SetPausedAsync(
        KvStoreNodeResource node, bool isPaused, ExecuteCommandContext context)
    {
        var token = context.CancellationToken;
        var response = await node.Cluster.SendToLeaderAsync(
            (client, leader) => client.SetPausedAsync(leader.Address, node.Id, isPaused, token), token);
        return Success($"Replication to {node.Id} {(isPaused ? "is paused" : "has resumed")}.", response);
    }

    private static async Task<ExecuteCommandResult> IsolateAsync(
        KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var seconds = context.Arguments.GetInt32("seconds");
        var token = context.CancellationToken;
        var client = (await node.Cluster.CreateClientAsync(token)).Nodes;
        var response = await client.IsolateAsync(await node.HttpEndpoint.GetUrlAsync(token), seconds, token);
        return Success($"{node.Id} is isolated for {seconds} s.", response);
    }

    private static async Task<ExecuteCommandResult> CrashAsync(KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var token = context.CancellationToken;
        var client = (await node.Cluster.CreateClientAsync(token)).Nodes;
        var info = await client.GetInfoAsync(await node.HttpEndpoint.GetUrlAsync(token), isLoadBalancer: false, token);
        using var process = Process.GetProcessById(info.Pid);
        process.Kill();
        return Success($"{node.Id} was killed. Use Start to restart it.", info);
    }

    private static ExecuteCommandResult Success<T>(string message, T response) =>
        CommandResults.Success(message, JsonSerializer.Serialize(response, Json), CommandResultFormat.Json);

    // A stopped node can be removed too: that is how a cluster gives up a node that will not come back.
    private static ResourceCommandState GetRemoveState(KvStoreNodeResource node) => node.Cluster.Status switch
    {
        var status when status.IsNonMember(node.Id) => ResourceCommandState.Hidden,
        { Nodes.Count: > 1 } => ResourceCommandState.Enabled,
        _ => ResourceCommandState.Disabled,
    };

    private static ResourceCommandState GetAddState(KvStoreNodeResource node, CustomResourceSnapshot snapshot)
    {
        if (!node.Cluster.Status.IsNonMember(node.Id))
        {
            return ResourceCommandState.Hidden;
        }

        return snapshot.State?.Text == ClusterMonitor.RemovedState
            ? ResourceCommandState.Enabled
            : RequireRunning(snapshot);
    }

    private static ResourceCommandState RequireRunning(CustomResourceSnapshot snapshot) =>
        snapshot.State?.Text == KnownResourceStates.Running
            ? ResourceCommandState.Enabled
            : ResourceCommandState.Disabled;

    // The ID of a member that the AppHost did not start has to be typed. The dashboard of Aspire 13.6 does not reliably
    // open a dialog whose first input loads its choices dynamically.
    private static InteractionInput CreateNodeInput(KvStoreResource cluster, bool allowsOtherNodes) => new()
    {
        Name = "node",
        Label = "Node",
        InputType = InputType.Choice,
        Required = true,
        Options = [.. cluster.Nodes.Select(node => KeyValuePair.Create(node.Id, node.Id))],
        AllowCustomChoice = allowsOtherNodes,
    };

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

    // Adds a command that calls the nodes' HTTP API. It reports a failed request with the node's own error message.
    // Unless getState says otherwise, it is enabled only while the resource is running.
    private static IResourceBuilder<T> WithApiCommand<T>(
        this IResourceBuilder<T> resource,
        string name,
        string displayName,
        string icon,
        string description,
        InteractionInput[] arguments,
        Func<ExecuteCommandContext, Task<ExecuteCommandResult>> execute,
        Func<CustomResourceSnapshot, ResourceCommandState>? getState = null,
        string? confirmation = null)
        where T : IResource
    {
        return resource.WithCommand(name, displayName, ExecuteAsync, new CommandOptions
        {
            Description = description,
            IconName = icon,
            Arguments = arguments,
            ConfirmationMessage = confirmation,
            UpdateState = context => (getState ?? RequireRunning)(context.ResourceSnapshot),
        });

        async Task<ExecuteCommandResult> ExecuteAsync(ExecuteCommandContext context)
        {
            try
            {
                return await execute(context);
            }
            catch (Exception e) when (e is NodeException or DistributedApplicationException)
            {
                return CommandResults.Failure(e.Message);
            }
        }
    }
}
