using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore shard convert</c>: names what shards would break, and lets a cluster become the first.</summary>
internal sealed class ShardConvertCommand : ClusterCommand
{
    private const int DefaultSeconds = 10;

    private readonly Option<bool> _force = new("--force") { Description = "Go on although something would break." };

    private readonly Option<double?> _seconds =
        NumberOption.CreateSeconds("--watch", "How long to watch the clients' commands. Default: 10.", max: 24 * 3600);

    public ShardConvertCommand(CliContext context)
        : base("convert", "Check a cluster without shards, and let it become the first shard.", context)
    {
        Epilog = """
            Run it under a typical load. The cluster goes on as before until you restart it
            with SHARD and SHARDS, which cannot be undone.

            Examples:
              kvstore shard convert --watch 600
            """;
        ExitCodes[ExitCode.Success] = "The cluster can be restarted as the first shard.";
        ExitCodes[ExitCode.Failure] = "It is unreachable, or has shards already.";
        ExitCodes[ExitCode.ProblemsFound] = "Something would break. Nothing was changed.";
        AddOptions(_seconds, _force);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var leader = (await client.GetStatusAsync(cancellationToken)).GetReachableLeader();
        if (await FindShardsAsync(client, leader, cancellationToken) is not null)
        {
            throw new CliException(
                "The nodes have SHARD and SHARDS already. To add a shard, run kvstore shard add. If kvstore status "
                + "says that they have keys from before they were a shard, start them without both, and try again.");
        }

        await client.Nodes.GetMembersAsync(leader.Address, cancellationToken); // A wrong secret should fail at once.
        var target = new ClusterTarget(client, Context, cancellationToken);
        using var redis = await target.ConnectAsync();
        using var monitor = await target.ConnectAsync();
        var seconds = Parsed.GetValue(_seconds) ?? DefaultSeconds;
        Context.Error.WriteLine(
            $"Watching the commands of {leader.Id} for {seconds} s. Reads on followers are not checked, and SENTINEL, "
            + $"SWAPDB, SCAN, KEYS and flushes are found only if {leader.Id} has served them since it started.");
        var problems = new ShardingCheck(redis).Run(monitor, TimeSpan.FromSeconds(seconds), cancellationToken);
        var isAllowed = problems is [] || Parsed.GetValue(_force);
        if (isAllowed)
        {
            await new ShardClient(client.Nodes).AllowShardingAsync(leader.Address, cancellationToken);
        }

        var outcome = isAllowed
            ? "The cluster may now become the first shard. In Aspire, call WithShards, and restart. Elsewhere, "
                + "stop all nodes, and start them with CLUSTER_SECRET, SHARD and a SHARDS that names them first. "
                + "From then on, Redis clients need their cluster mode, "
                + "and the keys of an HTTP batch need one hash tag."
            : "Nothing was changed. Adapt the applications, or run the command again with --force.";
        WriteResult(new { Problems = problems, IsAllowed = isAllowed }, [.. problems, outcome]);
        return isAllowed ? ExitCode.Success : ExitCode.ProblemsFound;
    }
}
