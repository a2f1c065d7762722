using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore transfer-leader</c>: finds the leader and asks it to transfer leadership.</summary>
internal sealed class TransferLeaderCommand : ClusterCommand
{
    private readonly Argument<string?> _target = new("node-id")
    {
        Description = "The new leader. Default: the healthy follower with the longest log.",
        Arity = ArgumentArity.ZeroOrOne,
    };

    public TransferLeaderCommand(CliContext context)
        : base("transfer-leader", "Transfer leadership to another node.", context)
    {
        Epilog = """
            The node also becomes the preferred leader, so leadership returns to it after
            a failover. Requires CLUSTER_SECRET or CLUSTER_SECRET_FILE if the cluster has
            a secret.

            Examples:
              kvstore transfer-leader follower2
              kvstore transfer-leader --node https://db1:8000
            """;
        ExitCodes[ExitCode.Success] = "The node is the leader.";
        ExitCodes[ExitCode.Failure] = "The transfer failed or did not finish in time.";
        AddPositional(_target);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var status = await client.GetStatusAsync(cancellationToken);
        var leader = status.GetReachableLeader();
        var target = Parsed.GetValue(_target) is { } id ? FindTarget(status, id) : ChooseTarget(status);
        await WarnIfShardAsync(client, leader.Address, cancellationToken);

        // The request is sent even if the target already leads, because it also sets the preferred leader.
        try
        {
            await client.Nodes.TransferLeadershipAsync(leader.Address, target.Id, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode is null)
        {
            throw new CliException($"{e.Message} The transfer may still complete. Run 'kvstore status' to check.", e);
        }

        var address = status.FormatAddress(target);
        var text = target.Id == leader.Id
            ? $"{target.Id} is already the leader. It is also the preferred leader."
            : $"Transferred leadership from {leader.Id} to {target.Id} ({address}).";
        WriteResult(new { PreviousLeader = leader.Id, Leader = target.Id, Address = address }, text);
        return ExitCode.Success;
    }

    private static PolledNode FindTarget(ClusterStatus status, string id)
    {
        var ids = string.Join(", ", status.Nodes.Select(node => node.Id));
        var target = status.Find(id)
            ?? throw new CliException($"The cluster has no node named '{id}'. Its nodes are: {ids}.");
        if (target.Member.Role != MemberInfo.Voter)
        {
            var state = target.IsLearner ? "a learner"
                : target.Member.IsReadReplica ? "a read replica"
                : target.Member.Role;
            throw new CliException($"{id} is {state}, and only a voter can lead. Nothing was changed.");
        }

        // The leader would accept the request and change the preferred leader, but the transfer could not complete.
        if (status.GetCondition(target).State == NodeCondition.Unreachable)
        {
            throw new CliException($"{id} is unreachable. Start it or choose another node. Nothing was changed.");
        }

        return target;
    }

    // A degraded follower is the second choice. Some alarms, such as that of the quota, are raised on every node.
    private static PolledNode ChooseTarget(ClusterStatus status) =>
        status.Nodes
            .Where(node => node.Id != status.LeaderId && node.Member.Role == MemberInfo.Voter)
            .Where(node => status.GetCondition(node).State is NodeCondition.Healthy or NodeCondition.Degraded)
            .MaxBy(node => (status.GetCondition(node).State == NodeCondition.Healthy, status.GetLastIndex(node)))
        ?? throw new CliException(status.Nodes.Count == 1
            ? "The leader is the only member, so no other node can take over."
            : "No follower is healthy enough to take over. Run 'kvstore status' to see why.");
}
