using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore status</c>: prints the role, log position, health and alarms of every node.</summary>
internal sealed class StatusCommand : ClusterCommand
{
    private const string NoValue = "-";

    public StatusCommand(CliContext context)
        : base("status", "Show the role, term, log index, lag and health of every node.", context)
    {
        Epilog = """
            One address is enough: the other nodes are discovered from it. The command
            works without a leader and needs no secret.

            Examples:
              kvstore status
              kvstore status --node https://db1:8000,https://db2:8000
              kvstore status --json | jq -r .leader
            """;
        ExitCodes[ExitCode.Success] = "The cluster has a leader and no node has a problem or an alarm.";
        ExitCodes[ExitCode.Failure] = "No node responded.";
        ExitCodes[ExitCode.ProblemsFound] = "There is no leader, a node has a problem or an alarm, or a move stalls.";
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient(credentials: null);
        var status = await client.GetStatusAsync(cancellationToken);
        var shards = await TryGetShardsAsync(client, status, cancellationToken);
        var isHealthy = status.IsHealthy && shards?.Shards.Any(shard => shard.Problem is not null) != true;
        WriteResult(ToJson(status, shards, isHealthy), (output, _) =>
        {
            WriteShards(output, shards);
            WriteText(output, status, subject: shards?.Self ?? "The cluster");
        });
        return isHealthy ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    // The table's problems include those of each other shard's nodes, and stalled moves.
    private async Task<ShardsInfo?> TryGetShardsAsync(
        ClusterClient client, ClusterStatus status, CancellationToken cancellationToken)
    {
        var node = status.Leader ?? status.Nodes.FirstOrDefault(node => node.Status is not null);
        ShardsInfo? info;
        try
        {
            var shards = new ShardClient(client.Nodes);
            info = node is null ? null : await shards.GetShardsAsync(node.Address, key: null, cancellationToken);
        }
        catch (NodeException)
        {
            return null; // A node that has just failed must not hide the status of the others.
        }

        return info is null ? null : info with { Shards = await Task.WhenAll(info.Shards.Select(CheckNodesAsync)) };

        async Task<ShardSummary> CheckNodesAsync(ShardSummary shard)
        {
            if (shard is { Problem: null, Move.Stall: { } stall })
            {
                return shard with { Problem = stall };
            }

            try
            {
                return shard.Name == info.Self
                    || shard.Problem is not null
                    || (await CreateShardClient(client, shard).GetStatusAsync(cancellationToken)).IsHealthy
                        ? shard
                        : shard with { Problem = $"It is degraded: see kvstore status --node {shard.Url}" };
            }
            catch (NodeException e)
            {
                return shard with { Problem = e.Message };
            }
        }
    }

    private static void WriteShards(TextWriter output, ShardsInfo? shards)
    {
        if (shards is null)
        {
            return;
        }

        var rows = shards.Shards.Select(shard => new[]
        {
            shard.Name, shard.RedisAddress, shard.Slots, shard.Leader ?? NoValue, Format(shard.Keys),
            Format(shard.CommandsPerSecond), shard.Problem ?? NoValue,
        });
        TextTable.Write(output, [["SHARD", "ADDRESS", "SLOTS", "LEADER", "KEYS", "COMMANDS/S", "PROBLEM"], .. rows]);
        shards.GetMoves().ToList().ForEach(output.WriteLine);
        output.WriteLine();
        output.WriteLine($"The nodes of {shards.Self} follow. For those of another shard, pass its URL with --node.");

        static string Format(long? number) => number?.ToString("N0", CultureInfo.InvariantCulture) ?? NoValue;
    }

    private static object ToJson(ClusterStatus status, ShardsInfo? shards, bool isHealthy) => new
    {
        Healthy = isHealthy,
        Leader = status.LeaderId,
        status.LatestReport?.LeaderChange,
        status.LatestReport?.PreferredLeader,
        status.Term,
        status.LatestReport?.WriteQuorum,
        status.LatestReport?.SimulatedLag,
        status.ClusterId,
        status.Leader?.Status?.Backup,
        Nodes = status.Nodes.Select(node => ToJson(status, node)),
        Zones = status.Zones is [_, ..] zones ? zones : null,
        NonMembers = status.NonMembers.Select(node => ToJson(status, node)),
        Shard = shards?.Self,
        shards?.Shards,
    };

    private static object ToJson(ClusterStatus status, PolledNode node) => new
    {
        node.Id,
        Address = status.FormatAddress(node),
        Responded = node.Status is not null,
        Role = status.GetRole(node),
        status.GetCondition(node).State,
        Term = GetTerm(status, node),
        LastIndex = status.GetLastIndex(node),
        node.Status?.CommitIndex,
        GetLag(status, node)?.LagEntries,
        GetLag(status, node)?.LagSeconds,
        status.GetCondition(node).Problem,
        node.Status?.Alarms,
        node.Status?.Disk,
        Membership = node.Member.Role,
        node.Member.Zone,
        status.GetProgress(node)?.Snapshot,
    };

    private static long? GetTerm(ClusterStatus status, PolledNode node) =>
        node.Status?.Term ?? (status.GetRole(node) is null ? null : status.GetProgress(node)?.Term);

    // A new leader counts its whole log as lag until a follower has reported its position.
    private static FollowerInfo? GetLag(ClusterStatus status, PolledNode node) =>
        status.GetProgress(node) is { MatchIndex: > 0 } progress ? progress : null;

    private static void WriteText(TextWriter output, ClusterStatus status, string subject)
    {
        string[] header = ["NODE", "ADDRESS", "ROLE", "STATE", "TERM", "INDEX", "LAG", "DISK", "FREE", "PROBLEM"];
        var hasZones = status.Zones.Count > 0;
        var rows = status.Nodes
            .OrderBy(node => node.Member.Zone, StringComparer.Ordinal)
            .Select(node => (Zone: node.Member.Zone ?? NoValue, Cells: FormatRow(status, node)))
            .Select(row => hasZones ? [row.Zone, .. row.Cells] : row.Cells);
        TextTable.Write(output, [hasZones ? ["ZONE", .. header] : header, .. rows]);
        output.WriteLine();
        WriteAlarms(output, status);
        output.WriteLine(Summarize(status, subject));
        if (status.LatestReport is { Leader: { } leaderId, LeaderChange: { } change })
        {
            output.WriteLine($"{leaderId} was elected because {change.Description}.");
        }

        ZoneRisk.Describe(status.Zones, status.Members).ToList().ForEach(output.WriteLine);
        WriteQuorumWarning(output, status);
        if (status.LatestReport?.SimulatedLag is { } lag)
        {
            output.WriteLine(
                $"Simulated lag: followers delay each write by {lag.MinDelayMs} to {lag.MaxDelayMs} ms. "
                + "The cluster page or POST /config/lag turns it off.");
        }

        if (status.Leader?.Status?.Backup is { } backup)
        {
            var snapshot = backup.SnapshotAgeSeconds is { } seconds
                ? $"the latest snapshot is {FormatAge(seconds)} old"
                : "the age of the latest snapshot is unknown";
            output.WriteLine($"Backups: the archive is {FormatAge(backup.ArchiveAgeSeconds)} behind, and {snapshot}.");
        }

        var reportedByPeers = status.Nodes
            .Where(node => node.Status is null && status.GetRole(node) is not null)
            .ToList();
        if (reportedByPeers.Count > 0)
        {
            var ids = string.Join(", ", reportedByPeers.Select(node => node.Id));
            output.WriteLine($"Not reachable from this machine, and shown as other nodes see them: {ids}.");
        }

        foreach (var node in status.NonMembers)
        {
            var text = $"{node.Id} responds at {status.FormatAddress(node)}, but is not a member.";
            output.WriteLine($"{text} {status.GetCondition(node).Problem}".TrimEnd());
        }
    }

    private static void WriteQuorumWarning(TextWriter output, ClusterStatus status)
    {
        var followers = status.FollowerCount;
        if (followers > 0 && status.LatestReport?.WriteQuorum >= followers)
        {
            var remedy = followers == 1 ? "Add a third node." : "DELETE /config/quorum/override restores the default.";
            output.WriteLine($"Warning: a write needs every node, so writes fail while any one is down. {remedy}");
        }
    }

    private static void WriteAlarms(TextWriter output, ClusterStatus status)
    {
        var rows = status.GetAlarms()
            .Select(raised => new[]
            {
                raised.Alarm.Kind,
                raised.NodeIds.Length == status.Nodes.Count ? "all" : string.Join(',', raised.NodeIds),
                raised.Alarm.Since.ToString("u", CultureInfo.InvariantCulture),
                raised.Alarm.Message,
            })
            .ToList();
        if (rows.Count > 0)
        {
            TextTable.Write(output, [["ALARM", "NODES", "SINCE", "MESSAGE"], .. rows]);
            output.WriteLine();
        }
    }

    private static string[] FormatRow(ClusterStatus status, PolledNode node) =>
    [
        node.Id,
        status.FormatAddress(node),
        FormatRole(status.GetRole(node), node.Member.Role),
        status.GetCondition(node).State,
        GetTerm(status, node)?.ToString(CultureInfo.InvariantCulture) ?? NoValue,
        status.GetLastIndex(node)?.ToString(CultureInfo.InvariantCulture) ?? NoValue,
        FormatLag(GetLag(status, node)),
        node.Status is null ? NoValue : ByteSize.Format(node.Status.Disk.UsedBytes),
        node.Status is null ? NoValue : ByteSize.Format(node.Status.Disk.AvailableBytes),
        FormatProblem(status.GetCondition(node).Problem, node),
    ];

    private static string FormatRole(string? role, string membership) => membership switch
    {
        MemberInfo.Voter => role ?? NoValue,
        MemberInfo.Learner => membership,
        _ => role == "leader" ? $"{role},{membership}" : membership,
    };

    // The table of alarms has their messages, which are long.
    private static string FormatProblem(string? problem, PolledNode node) =>
        node.Status?.Alarms.FirstOrDefault(alarm => alarm.Message == problem) is { } cause
            ? $"Alarm: {cause.Kind}"
            : problem ?? NoValue;

    private static string FormatLag(FollowerInfo? lag) => lag switch
    {
        null => NoValue,
        { LagEntries: 0 } => "0",
        _ => string.Create(CultureInfo.InvariantCulture, $"{lag.LagEntries} ({lag.LagSeconds:0.0} s)"),
    };

    private static string FormatAge(double seconds) => seconds switch
    {
        < 120 => $"{seconds:0} s",
        < 7200 => $"{seconds / 60:0} min",
        _ => $"{seconds / 3600:0} h",
    };

    private static string Summarize(ClusterStatus status, string subject)
    {
        if (status.LeaderId is null)
        {
            return $"{subject} has no leader and cannot accept writes.";
        }

        var problemCount = status.Nodes.Count(node => status.GetCondition(node).Problem is not null);
        var health = status.IsHealthy
            ? "healthy"
            : $"degraded (problems on {problemCount} of {status.Nodes.Count} nodes)";
        return $"{subject} is {health}. Leader: {status.LeaderId}. Write quorum: {status.LatestReport?.WriteQuorum}.";
    }
}
