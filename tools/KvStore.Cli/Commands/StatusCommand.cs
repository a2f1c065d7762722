using System.CommandLine;
using KvStore.Cli.Cluster;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore status</c>: prints the role, log position, health and alarms of every node.</summary>
internal sealed class StatusCommand : LeafCommand
{
    private const string NoValue = "-";

    private readonly ConnectionOptions _connection = new();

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

            Exit codes:
              0  The cluster has a leader and no node has a problem or an alarm.
              1  No node responded.
              2  Invalid usage.
              3  The cluster has no leader, or a node has a problem or an alarm.
            """;
        AddOptions(_connection.All);
    }

    protected override async Task<ExitCode> ExecuteAsync(ParseResult parseResult, CancellationToken cancellationToken)
    {
        var client = _connection.CreateClient(parseResult, Context, credentials: null);
        var status = await ClusterStatusBuilder.PollAsync(client, cancellationToken);
        WriteResult(parseResult, status, WriteText);
        return status.Healthy ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    private static void WriteText(TextWriter output, ClusterStatus status)
    {
        string[] header = ["NODE", "ADDRESS", "ROLE", "STATE", "TERM", "INDEX", "LAG", "DISK", "FREE", "PROBLEM"];
        TextTable.Write(output, [header, .. status.Nodes.Select(FormatRow)]);
        output.WriteLine();
        WriteAlarms(output, status);
        output.WriteLine(Summarize(status));
        WriteQuorumWarning(output, status);
        if (status.SimulatedLag is { } lag)
        {
            output.WriteLine(
                $"Simulated lag: followers delay each write by {lag.MinDelayMs} to {lag.MaxDelayMs} ms. "
                + "The cluster page or POST /config/lag turns it off.");
        }

        if (status.Backup is { } backup)
        {
            var snapshot = backup.SnapshotAgeSeconds is { } seconds
                ? $"the latest snapshot is {FormatAge(seconds)} old"
                : "the age of the latest snapshot is unknown";
            output.WriteLine($"Backups: the archive is {FormatAge(backup.ArchiveAgeSeconds)} behind, and {snapshot}.");
        }

        var reportedByPeers = status.Nodes.Where(node => !node.Responded && node.Role is not null).ToList();
        if (reportedByPeers.Count > 0)
        {
            var ids = string.Join(", ", reportedByPeers.Select(node => node.Id));
            output.WriteLine($"Not reachable from this machine, and shown as other nodes see them: {ids}.");
        }

        foreach (var node in status.NonMembers)
        {
            output.WriteLine($"{node.Id} responds at {node.Address}, but is not a member. {node.Problem}".TrimEnd());
        }
    }

    private static void WriteQuorumWarning(TextWriter output, ClusterStatus status)
    {
        var followers = status.Nodes.Count(node => node.Membership != MemberInfo.Learner) - 1;
        if (followers > 0 && status.WriteQuorum >= followers)
        {
            var remedy = followers == 1 ? "Add a third node." : "DELETE /config/quorum/override restores the default.";
            output.WriteLine($"Warning: a write needs every node, so writes fail while any one is down. {remedy}");
        }
    }

    // Nodes that report the same alarm share a row.
    private static void WriteAlarms(TextWriter output, ClusterStatus status)
    {
        var rows = status.Nodes
            .SelectMany(node => node.Alarms ?? [], (node, alarm) => (NodeId: node.Id, Alarm: alarm))
            .GroupBy(raised => (raised.Alarm.Kind, raised.Alarm.Message))
            .Select(group => new[]
            {
                group.Key.Kind,
                group.Count() == status.Nodes.Count ? "all" : string.Join(',', group.Select(raised => raised.NodeId)),
                group.Min(raised => raised.Alarm.Since).ToString("u", CultureInfo.InvariantCulture),
                group.Key.Message,
            })
            .ToList();
        if (rows.Count > 0)
        {
            TextTable.Write(output, [["ALARM", "NODES", "SINCE", "MESSAGE"], .. rows]);
            output.WriteLine();
        }
    }

    private static string[] FormatRow(NodeStatus node) =>
    [
        node.Id,
        node.Address,
        FormatRole(node),
        node.State,
        node.Term?.ToString(CultureInfo.InvariantCulture) ?? NoValue,
        node.LastIndex?.ToString(CultureInfo.InvariantCulture) ?? NoValue,
        FormatLag(node),
        node.Disk is null ? NoValue : ByteSize.Format(node.Disk.UsedBytes),
        node.Disk is null ? NoValue : ByteSize.Format(node.Disk.AvailableBytes),
        FormatProblem(node),
    ];

    private static string FormatRole(NodeStatus node) => node.Membership switch
    {
        MemberInfo.Voter => node.Role ?? NoValue,
        MemberInfo.Learner => node.Membership,
        _ => node.Role == NodeStatus.LeaderRole ? $"{node.Role},{node.Membership}" : node.Membership,
    };

    // The table of alarms has their messages, which are long.
    private static string FormatProblem(NodeStatus node) =>
        node.Alarms?.FirstOrDefault(alarm => alarm.Message == node.Problem) is { } cause
            ? $"Alarm: {cause.Kind}"
            : node.Problem ?? NoValue;

    private static string FormatLag(NodeStatus node) => node.LagEntries switch
    {
        null => NoValue,
        0 => "0",
        _ => string.Create(CultureInfo.InvariantCulture, $"{node.LagEntries} ({node.LagSeconds:0.0} s)"),
    };

    private static string FormatAge(double seconds) => seconds switch
    {
        < 120 => $"{seconds:0} s",
        < 7200 => $"{seconds / 60:0} min",
        _ => $"{seconds / 3600:0} h",
    };

    private static string Summarize(ClusterStatus status)
    {
        if (status.Leader is null)
        {
            return "The cluster has no leader and cannot accept writes.";
        }

        var problemCount = status.Nodes.Count(node => node.Problem is not null);
        var health = status.Healthy
            ? "healthy"
            : $"degraded (problems on {problemCount} of {status.Nodes.Count} nodes)";
        return $"The cluster is {health}. Leader: {status.Leader}. Write quorum: {status.WriteQuorum}.";
    }
}
