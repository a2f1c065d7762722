using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore eviction show</c>: prints the size, the limit and the policy of the databases in use.</summary>
internal sealed class EvictionShowCommand : ClusterCommand
{
    public EvictionShowCommand(CliContext context)
        : base("show", "Show the size, limit and eviction policy of each database.", context)
    {
        Epilog = """
            Examples:
              kvstore eviction show
              kvstore eviction show --json | jq '.databases[1].size_bytes'
            """;
        ExitCodes[ExitCode.Success] = "The databases are listed.";
        ExitCodes[ExitCode.Failure] = "The cluster has no leader, or the secret is wrong.";
    }

    /// <summary>Lists the databases that have keys or a setting, and then what applies to the others.</summary>
    public static void WriteText(TextWriter output, EvictionInfo info)
    {
        var shared = info.Databases.Where(database => database.IsShared).ToList();
        var rows = info.Databases
            .Where(database => database is { Database: 0 } or { Keys: > 0 } or { IsShared: false })
            .Select(database => new[]
            {
                $"{database.Database}", $"{database.Keys:N0}", ByteSize.Format(database.SizeBytes),
                FormatLimit(database), database.Policy,
            });
        TextTable.Write(output, [["DATABASE", "KEYS", "SIZE", "LIMIT", "POLICY"], .. rows]);
        output.WriteLine();
        if (shared is [var first, ..])
        {
            var limit = first.MaxBytes == 0 ? "no limit" : $"a shared limit of {ByteSize.Format(first.MaxBytes)}";
            output.WriteLine($"Databases without a setting of their own have {limit} and the policy {first.Policy}.");
        }

        output.WriteLine($"Keys evicted since the leader's process started: {info.EvictedKeys:N0}.");
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var leader = (await client.GetStatusAsync(cancellationToken)).GetReachableLeader();
        await WarnIfShardAsync(client, leader.Address, cancellationToken);
        WriteResult(await client.Nodes.GetEvictionAsync(leader.Address, cancellationToken), WriteText);
        return ExitCode.Success;
    }

    private static string FormatLimit(DatabaseInfo database) => database.MaxBytes == 0
        ? "none"
        : ByteSize.Format(database.MaxBytes) + (database.IsShared ? ", shared" : "");
}
