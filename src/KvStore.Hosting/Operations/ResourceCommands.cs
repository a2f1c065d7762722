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
                context => new CommandRunner(cluster, context).BackUpAsync())
            .WithApiCommand(
                name: "set-quorum",
                displayName: "Set write quorum",
                icon: "PeopleTeam",
                description: "Sets how many followers must acknowledge a write before it succeeds.",
                context => new CommandRunner(cluster, context).SetQuorumAsync(),
                RequireFollowers,
                arguments: [CreateNumberInput("quorum", "Number of followers", placeholder: "3")])
            .WithApiCommand(
                name: "set-lag",
                displayName: "Set simulated lag",
                icon: "Timer",
                description: "Each follower makes a write visible and acknowledges it after a random delay.",
                context => new CommandRunner(cluster, context).SetLagAsync(),
                RequireFollowers,
                arguments:
                [
                    CreateNumberInput("min", "Minimum delay (ms)", placeholder: "0"),
                    CreateNumberInput("max", "Maximum delay (ms)", placeholder: "1000"),
                ])
            .WithApiCommand(
                name: "hand-over",
                displayName: "Transfer leadership",
                icon: "Crown",
                TransferLeadershipDescription,
                context => new CommandRunner(cluster, context).TransferLeadershipAsync(GetNodeId(context)),
                RequireFollowers,
                arguments: [memberInput])
            .WithApiCommand(
                name: "cut-off",
                displayName: "Isolate a node",
                icon: "PlugDisconnected",
                IsolateDescription,
                context => new CommandRunner(cluster, context).IsolateAsync(GetSelectedNode(context)),
                RequireFollowers,
                arguments: [ownNodeInput, CreateDurationInput()])
            .WithApiCommand(
                name: "remove-member",
                displayName: "Remove a member",
                icon: "SubtractCircle",
                RemoveDescription,
                context => new CommandRunner(cluster, context).RemoveMemberAsync(GetNodeId(context)),
                RequireFollowers,
                arguments: [memberInput]);

        static string GetNodeId(ExecuteCommandContext context) => context.Arguments.GetString("node")!;

        KvStoreNodeResource GetSelectedNode(ExecuteCommandContext context) =>
            cluster.Nodes.Single(node => node.Id == GetNodeId(context));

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
                context => new CommandRunner(node.Cluster, context).TransferLeadershipAsync(node.Id))
            .WithApiCommand(
                name: "pause",
                displayName: "Pause replication",
                icon: "Pause",
                description: "Stops replication to this follower until it is resumed.",
                context => new CommandRunner(node.Cluster, context).SetPausedAsync(node.Id, isPaused: true))
            .WithApiCommand(
                name: "resume",
                displayName: "Resume replication",
                icon: "Play",
                description: "Resumes replication to this follower, which then catches up.",
                context => new CommandRunner(node.Cluster, context).SetPausedAsync(node.Id, isPaused: false))
            .WithApiCommand(
                name: "cut-off",
                displayName: "Isolate",
                icon: "PlugDisconnected",
                IsolateDescription,
                context => new CommandRunner(node.Cluster, context).IsolateAsync(node),
                arguments: [CreateDurationInput()])
            .WithApiCommand(
                name: "crash",
                displayName: "Crash",
                icon: "Flash",
                description: "Kills the process, like kill -9. Start restarts the node with its data.",
                context => new CommandRunner(node.Cluster, context).CrashAsync(node))
            .WithApiCommand(
                name: "remove-member",
                displayName: "Remove from cluster",
                icon: "SubtractCircle",
                RemoveDescription,
                context => new CommandRunner(node.Cluster, context).RemoveMemberAsync(node.Id),
                _ => GetRemoveState(node),
                confirmation: $"Remove {node.Id} from the cluster? You can add it back later.")
            .WithApiCommand(
                name: "add-member",
                displayName: "Add to cluster",
                icon: "AddCircle",
                description: "Makes the node a member again. It catches up, and then votes.",
                context => new CommandRunner(node.Cluster, context).AddMemberAsync(node.Id),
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

    // The ID of a member that the AppHost did not start has to be typed. Choices that are loaded dynamically
    // can keep the dashboard from opening the dialog.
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
        Func<ExecuteCommandContext, Task<ExecuteCommandResult>> execute,
        Func<CustomResourceSnapshot, ResourceCommandState>? getState = null,
        InteractionInput[]? arguments = null,
        string? confirmation = null)
        where T : IResource
    {
        return resource.WithCommand(name, displayName, ExecuteAsync, new CommandOptions
        {
            Description = description,
            IconName = icon,
            Arguments = arguments ?? [],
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
