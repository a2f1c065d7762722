using System.Text.Json;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>
/// What a person can do to a cluster from Aspire's dashboard, and a script by <c>aspire resource</c>. Each command says
/// what holds now, in words and as JSON. No argument has a value of its own: a command without it would change a
/// setting unseen.
/// </summary>
internal static class ResourceCommands
{
    /// <summary>Adds what concerns the whole cluster; what was added before is replaced.</summary>
    public static IResourceBuilder<KvStoreResource> WithClusterCommands(this IResourceBuilder<KvStoreResource> builder)
    {
        var cluster = builder.Resource;
        var node = new InteractionInput
        {
            Name = "node",
            Label = "Node",
            InputType = InputType.Choice,
            Required = true,
            Options = [.. cluster.Nodes.Select(node => KeyValuePair.Create(node.Id, node.Id))],
        };
        return builder
            .WithCommand(
                "set-quorum",
                "Set the write quorum",
                "PeopleTeam",
                "How many followers must confirm a write before it counts.",
                [Number("quorum", "Followers that must confirm a write", "3")],
                async context =>
                {
                    var set = await PostToLeaderAsync(
                        "/config/quorum", new { quorum = context.Arguments.GetInt32("quorum") }, context);
                    var quorum = set.GetProperty("new_quorum");
                    var followers = set.GetProperty("total_followers");
                    return ($"{quorum} of {followers} followers must confirm a write.", set);
                })
            .WithCommand(
                "set-lag",
                "Set the simulated lag",
                "Timer",
                "Each follower shows and confirms a write after a random time in this range.",
                [Number("min", "Shortest, in ms", "0"), Number("max", "Longest, in ms", "1000")],
                async context =>
                {
                    var lag = new
                    {
                        min_delay_ms = context.Arguments.GetInt32("min"),
                        max_delay_ms = context.Arguments.GetInt32("max")
                    };
                    var set = await PostToLeaderAsync("/config/lag", lag, context);
                    return (
                        $"The simulated lag is {set.GetProperty("min_delay_ms")} to {set.GetProperty("max_delay_ms")} ms.",
                        set);
                })
            .WithCommand(
                "hand-over",
                "Move the lead",
                "Crown",
                "The leader hands over as soon as that node has kept up for two seconds.",
                [node],
                context => HandOverAsync(NodeOf(context), context))
            .WithCommand(
                "cut-off",
                "Cut a node off",
                "PlugDisconnected",
                "It runs on, and hears no other node for a while.",
                [node, Seconds],
                context => CutOffAsync(NodeOf(context), context));

        KvStoreNodeResource NodeOf(ExecuteCommandContext context) =>
            cluster.Nodes.Single(node => node.Id == context.Arguments.GetString("node"));

        Task<JsonElement> PostToLeaderAsync(string path, object body, ExecuteCommandContext context) =>
            ClusterStatus.AskLeaderAsync(cluster, HttpMethod.Post, path, body, context.CancellationToken);
    }

    /// <summary>Adds what concerns one node.</summary>
    public static IResourceBuilder<KvStoreNodeResource> WithNodeCommands(
        this IResourceBuilder<KvStoreNodeResource> builder)
    {
        var node = builder.Resource;
        return builder
            .WithCommand(
                "hand-over",
                "Make it the leader",
                "Crown",
                "The leader hands over as soon as this node has kept up for two seconds.",
                [],
                context => HandOverAsync(node, context))
            .WithCommand(
                "pause",
                "Pause replication",
                "Pause",
                "The leader sends this follower nothing, until it is resumed.",
                [],
                context => TellLeaderAsync(
                    node, $"/admin/replication/{node.Id}/pause", "gets nothing until it is resumed", context))
            .WithCommand(
                "resume", "Resume replication", "Play", "The leader sends this follower what it missed.", [],
                context => TellLeaderAsync(
                    node, $"/admin/replication/{node.Id}/resume", "gets what it missed", context))
            .WithCommand(
                "cut-off",
                "Cut it off from the others",
                "PlugDisconnected",
                "It runs on, and hears no other node for a while.",
                [Seconds],
                context => CutOffAsync(node, context))
            .WithCommand(
                "crash", "Crash", "Flash", "kill -9. Start brings the node back, with its data.", [], async context =>
                {
                    var about =
                        await ClusterStatus.AskAsync(node, HttpMethod.Get, "/", null, context.CancellationToken);
                    using var process = Process.GetProcessById(about.GetProperty("pid").GetInt32());
                    process.Kill();
                    return ($"{node.Id} is dead. Start brings it back.", about);
                });
    }

    /// <summary>
    /// Adds the way into the page. Its link has a secret, and <c>aspire export</c> has what stands among the addresses.
    /// </summary>
    public static IResourceBuilder<KvStorePageResource> WithPageCommands(
        this IResourceBuilder<KvStorePageResource> builder) =>
        builder.WithCommand("login-link", "Log in", async context =>
        {
            var link = await builder.Resource.LoginLink.GetValueAsync(context.CancellationToken);
            return CommandResults.Success(
                "The link logs a browser in.", link!, CommandResultFormat.Text, displayImmediately: true);
        }, new CommandOptions
        {
            Description = "Shows the link that lets a browser in.",
            IconName = "Key",
            IsHighlighted = true
        });

    private static InteractionInput Seconds => Number("seconds", "For how many seconds", "20");

    private static Task<(string, JsonElement)> HandOverAsync(KvStoreNodeResource node, ExecuteCommandContext context) =>
        TellLeaderAsync(node, $"/admin/handover/{node.Id}", "leads", context);

    private static async Task<(string, JsonElement)> TellLeaderAsync(
        KvStoreNodeResource node, string path, string effect, ExecuteCommandContext context) =>
        ($"{node.Id} {effect}.",
            await ClusterStatus.AskLeaderAsync(node.Cluster, HttpMethod.Post, path, null, context.CancellationToken));

    private static async Task<(string, JsonElement)> CutOffAsync(
        KvStoreNodeResource node, ExecuteCommandContext context)
    {
        var seconds = context.Arguments.GetInt32("seconds");
        var said = await ClusterStatus.AskAsync(
            node, HttpMethod.Post, $"/admin/cut/{seconds}", null, context.CancellationToken);
        return ($"{node.Id} hears no other node for {seconds} s.", said);
    }

    private static InteractionInput Number(string name, string label, string example) =>
        new() { Name = name, Label = label, InputType = InputType.Number, Placeholder = example, Required = true };

    private static IResourceBuilder<T> WithCommand<T>(
        this IResourceBuilder<T> resource,
        string name,
        string title,
        string icon,
        string description,
        InteractionInput[] arguments,
        Func<ExecuteCommandContext, Task<(string Message, JsonElement Said)>> execute)
        where T : IResource
    {
        return resource.WithCommand(name, title, ExecuteAsync, new CommandOptions
        {
            Description = description,
            IconName = icon,
            Arguments = arguments,
            UpdateState = context => context.ResourceSnapshot.State?.Text == KnownResourceStates.Running
                ? ResourceCommandState.Enabled : ResourceCommandState.Disabled,
        });

        async Task<ExecuteCommandResult> ExecuteAsync(ExecuteCommandContext context)
        {
            try
            {
                var (message, said) = await execute(context);
                return CommandResults.Success(message, said.GetRawText(), CommandResultFormat.Json);
            }
            catch (DistributedApplicationException e)
            {
                return CommandResults.Failure(e.Message); // A node that refuses says why, and what to do.
            }
        }
    }
}
