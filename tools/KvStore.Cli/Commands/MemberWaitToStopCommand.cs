using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore member wait-to-stop</c>: returns once stopping a node does not cost the quorum.</summary>
internal sealed class MemberWaitToStopCommand : ClusterCommand
{
    private const int MaxPollsOfSilentNode = 5; // The tool may be unable to reach a node that is healthy.

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    // Outlasts an election. A cluster that is down for longer has nothing to lose, and a restart may be its repair.
    private static readonly TimeSpan OutageTimeout = TimeSpan.FromSeconds(15);

    private readonly Argument<string?> _id = new("node-id")
    {
        Description = "The node that is to stop. Default: any one voter.",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<double?> _maxTime =
        NumberOption.CreateSeconds("--max-time", "How long to wait. Default: no limit.", max: 86_400);

    public MemberWaitToStopCommand(CliContext context)
        : base("wait-to-stop", "Wait until the cluster keeps its quorum without a node.", context)
    {
        Epilog = """
            Run it before you restart a node. It does not wait if that would not help: in
            a cluster that is down or never has a node to spare, or while all of the
            running voters wait to stop.

            Examples:
              kvstore member wait-to-stop db2
            """;
        ExitCodes[ExitCode.Success] = "The node can be stopped.";
        ExitCodes[ExitCode.Failure] = "The node is not a member, or the secret is wrong.";
        ExitCodes[ExitCode.ProblemsFound] = "The cluster still needs the node after --max-time.";
        AddPositional(_id);
        AddOptions(_maxTime);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        await NameShardAsync(client, cancellationToken);
        var waiting = Stopwatch.StartNew();
        var outage = new Stopwatch();
        string? reported = null;
        while (await FindReasonToWaitAsync(client, outage, cancellationToken) is { } reason)
        {
            if (waiting.Elapsed.TotalSeconds >= Parsed.GetValue(_maxTime))
            {
                WriteResult(new { CanStop = false, Reason = reason }, reason);
                return ExitCode.ProblemsFound;
            }

            if (reason != reported)
            {
                await Context.Error.WriteLineAsync($"Waiting. {reason}", cancellationToken);
                reported = reason;
            }

            await Task.Delay(PollInterval, cancellationToken);
        }

        WriteResult(new { CanStop = true }, $"{Parsed.GetValue(_id) ?? "Any one node"} can be stopped.");
        return ExitCode.Success;
    }

    // Returns a status on which the node may decide: unless it has to wait anyway, one from after its announcement.
    private static async Task<ClusterStatus> AnnounceAsync(
        ClusterClient client, string? id, CancellationToken cancellationToken)
    {
        var status = await client.GetStatusAsync(cancellationToken);
        if (status.Find(id) is not { Status: not null } own)
        {
            return status;
        }

        if (status.LeaderId is not null && StopCheck.MustGiveWay(status, own.Id))
        {
            await client.Nodes.WithdrawStopAsync(own.Address, cancellationToken);
            return status;
        }

        await client.Nodes.AnnounceStopAsync(own.Address, cancellationToken);
        for (var attempt = 1; ; attempt++)
        {
            // A node that is stopping goes silent, and its announcement with it, a moment before its peers miss it.
            status = await client.GetStatusAsync(cancellationToken);
            var hasSilentNode = status.Nodes.Any(node => node.Status is null && status.GetRole(node) is not null);
            if (!hasSilentNode || attempt == MaxPollsOfSilentNode)
            {
                return status;
            }

            await Task.Delay(PollInterval, cancellationToken);
        }
    }

    private async Task<string?> FindReasonToWaitAsync(
        ClusterClient client, Stopwatch outage, CancellationToken cancellationToken)
    {
        var id = Parsed.GetValue(_id);
        ClusterStatus status;
        try
        {
            status = await AnnounceAsync(client, id, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode is null || e.IsTransient)
        {
            return WaitOutOutage(e.Message);
        }

        if (id is not null && status.IsNonMember(id))
        {
            throw new CliException($"{id} is not a member of the cluster.");
        }

        var voters = status.Nodes.Where(node => node.Member.IsVoting).ToList();
        if (status.LeaderId is null)
        {
            var canElect = voters.Count(node => status.GetRole(node) is not null) > voters.Count / 2;
            return canElect ? WaitOutOutage("The cluster is electing a leader.") : null;
        }

        outage.Reset();
        return voters.Where(node => id is null || node.Id == id)
            .Select(node => StopCheck.FindReasonToWait(status, node.Id))
            .FirstOrDefault(reason => reason is not null);

        string? WaitOutOutage(string reason)
        {
            outage.Start();
            return outage.Elapsed < OutageTimeout ? reason : null;
        }
    }
}
