using KvStore.Storage;
using static KvStore.Raft.LeaderChangeReason;

namespace KvStore.Node.Replication;

/// <summary>
/// Rule 13 as pure functions: a leader yields to a node that has been clearly fitter for a while.
/// Nodes are compared with each other, so a fault that all of them share changes nothing.
/// </summary>
internal static class LeadershipRule
{
    /// <summary>By what factor a time must exceed another to be clearly slower.</summary>
    public const int Margin = 4;

    // Added to the faster time, because a busy machine delays any thread by this much.
    private const double NoiseMs = 20;

    /// <summary>Returns whether the first time is so much longer that a change of leader would pay.</summary>
    public static bool IsClearlySlower(double slowMs, double fastMs, int margin = Margin) =>
        slowMs > margin * (fastMs + NoiseMs);

    /// <summary>Returns why a leader should yield to a follower; null if it should not.</summary>
    /// <param name="followers">All followers that could take over, including <paramref name="follower"/>.</param>
    public static LeaderChange? Compare(Fitness leader, Fitness follower, IEnumerable<Fitness> followers)
    {
        if (follower.Impairment > leader.Impairment || follower.Impairment > Impairment.Full)
        {
            return null;
        }

        // Writes wait while a target catches up, which is no loss only if the leader cannot serve them anyway.
        var isWorthTrying = follower.IsCaughtUp || leader.Impairment is Impairment.Stalled or Impairment.Stopping;
        if (follower.Impairment < leader.Impairment && isWorthTrying)
        {
            return DescribeImpairment(leader);
        }

        if (IsClearlySlower(leader.SyncMs, follower.WriteMs))
        {
            return new(
                SlowDisk,
                $"{follower.NodeId} syncs in {Ms(follower.SyncMs)} ms, {leader.NodeId} in {Ms(leader.SyncMs)}");
        }

        if (IsClearlySlower(leader.WriteMs, follower.WriteMs))
        {
            var own = double.IsFinite(leader.WriteMs) ? $"one that needs {Ms(leader.WriteMs)}" : "none";
            return new(
                PoorQuorum,
                $"{follower.NodeId} reaches a quorum that syncs in {Ms(follower.WriteMs)} ms, {leader.NodeId} {own}");
        }

        if (follower is { HasQuorumWithSpace: true, Impairment: < Impairment.Full }
            && !leader.HasQuorumWithSpace
            && !IsOutdone(follower, leader, Margin - 1))
        {
            return new(PoorQuorum, $"{follower.NodeId} reaches a quorum with free space, {leader.NodeId} none");
        }

        // The smaller margin keeps a disk that is near the limit from leaving and returning in turn.
        var failsBack = follower is { IsPreferred: true, IsCaughtUp: true, Impairment: not Impairment.Backlog }
            && follower.ReachedCount >= leader.ReachedCount
            && !followers.Append(leader).Any(other => IsOutdone(follower, other, Margin - 1));
        return failsBack ? new(Preferred, $"{follower.NodeId} is the preferred leader") : null;
    }

    /// <summary>
    /// Returns why a follower should give up on a leader that is still waiting for one write to its disk, and so cannot
    /// yield by itself; null if it should not.
    /// </summary>
    /// <param name="syncMs">The duration of an fsync that the follower has completed meanwhile.</param>
    public static LeaderChange? CompareWaiting(string leaderId, double waitMs, string followerId, double syncMs) =>
        waitMs > NodeStore.MaxSyncsPerWrite * syncMs
            ? new(HungDisk, $"{followerId} synced in {Ms(syncMs)} ms while {leaderId} waited {Ms(waitMs)} for its disk")
            : null;

    /// <summary>Returns for how long a reason must hold, and for how long at most a cooldown may overrule it.</summary>
    public static (TimeSpan Delay, TimeSpan MaxCooldown) GetTimes(
        LeaderChangeReason reason, RaftTimeouts timeouts, TimeSpan writeTimeout) => reason switch
        {
            SlowDisk or Preferred => (timeouts.Yield, TimeSpan.MaxValue),
            PoorQuorum => (writeTimeout > 2 * timeouts.Yield ? writeTimeout : 2 * timeouts.Yield, TimeSpan.MaxValue),
            Stopping => (TimeSpan.Zero, TimeSpan.Zero),
            _ => (TimeSpan.Zero, timeouts.Backlog),
        };

    /// <summary>Returns the best of the followers to which the leader should yield; null if there are none.</summary>
    public static Fitness? ChooseSuccessor(IReadOnlyCollection<Fitness> fitter) => fitter.MinBy(follower => (
        !follower.IsCaughtUp,
        follower.Impairment,
        fitter.Any(other => IsOutdone(follower, other, Margin)),
        follower.MissingEntries,
        follower.FailureCount,
        !follower.IsPreferred));

    private static string Ms(double ms) => ms.ToString(ms < 1 ? "0.#" : "0", CultureInfo.InvariantCulture);

    private static bool IsOutdone(Fitness node, Fitness other, int margin) =>
        other.Impairment <= node.Impairment && IsClearlySlower(node.WriteMs, other.WriteMs, margin);

    private static LeaderChange DescribeImpairment(Fitness leader) => leader.Impairment switch
    {
        Impairment.Backlog => new(Backlog, $"{leader.NodeId} was behind in applying its log"),
        Impairment.Full => new(Full, $"{leader.NodeId} had no space for more data"),
        Impairment.Stalled => new(Stalled, $"{leader.NodeId} could not serve its clients"),
        Impairment.Damaged => new(Damaged, $"the data of {leader.NodeId} was damaged"),
        Impairment.Leaving => new(Leaving, $"{leader.NodeId} was being removed"),
        _ => new(Stopping, $"{leader.NodeId} was shutting down"),
    };
}
