namespace KvStore.Tests.Simulation;

/// <summary>
/// A time in which no write succeeds. Availability bounds it by a formula, with three allowances: a faulty leader that
/// is still heard, a snapshot that the quorum needs, and a large write.
/// </summary>
internal sealed class WriteGap(World world, HealthyCore core, SnapshotProgress snapshots)
{
    // A failover can include a fetch of the log and a split vote. Each step is a round trip and an fsync.
    private const int MaxSteps = 10;

    // Writes from before the gap may have outrun a follower's first snapshot (Rule 12).
    private const int MaxSnapshotsPerNode = 2;

    // Two attempts at an election, for each of which a node that knows no leader waits 1.5 s and 1 s of jitter.
    private static readonly TimeSpan ElectionWaits = TimeSpan.FromSeconds(5);

    private readonly HashSet<(string Receiver, long? LastIndex)> _snapshots = [];
    private TimeSpan _length;
    private TimeSpan _faultyLeaderTime; // Until the core last heard a leader outside it, without the transfers.

    /// <summary>The part of the gap in which a snapshot or a large write has advanced.</summary>
    public TimeSpan TransferTime { get; private set; }

    /// <summary>Whether the gap exceeds the formula, unless a faulty leader excuses it.</summary>
    public bool IsLong => _length - TransferTime > Bound;

    /// <summary>Whether the gap violates Availability.</summary>
    public bool IsViolation => _length - TransferTime - TimeSpans.Min(_faultyLeaderTime, YieldTime) > Bound;

    // Rule 13: the followers' reports expire, and the leader's quorum must then stay poor for a while.
    private TimeSpan YieldTime =>
        world.Options.Timeouts.Yield + TimeSpans.Max(world.Options.WriteTimeout, 2 * world.Options.Timeouts.Yield);

    // The formula: T + 5 s + 10 × (round trip + fsync), and the simulated lag of the write that succeeds.
    private TimeSpan Bound => world.Options.Timeouts.Election
        + ElectionWaits
        + (MaxSteps * TimeSpan.FromMilliseconds((2 * world.Network.MaxDelayMs) + world.MaxSyncMs))
        + TimeSpan.FromMilliseconds(world.Leader?.Replica!.Raft.LatestSettings?.MaxDelayMs ?? 0);

    /// <summary>Adds a poll in which no write has succeeded.</summary>
    /// <param name="hasCommit">Whether an entry has been committed in it.</param>
    public void Extend(TimeSpan interval, bool hasCommit)
    {
        _length += interval;

        // Other writes can have to wait for a large one, for as long as its fragments advance (Rule 18).
        var awaitsLargeWrite = hasCommit && world.Leader?.Replica!.Writes.Scheduler.IsPaused == true;
        if (GetAwaitedReceivers().FindAll(TryAllowSnapshot).Count > 0 || awaitsLargeWrite)
        {
            TransferTime += interval;
        }
        else if (core.Outside.Exists(machine => machine.IsLeader && IsHeard(machine, interval)))
        {
            _faultyLeaderTime = _length - TransferTime;
        }
    }

    /// <summary>Returns the core's voters whose snapshots advance, if the rest is too small for W or S.</summary>
    public List<Peer> GetAwaitedReceivers()
    {
        if (world.Leader is not { Replica.Raft: var raft } leader)
        {
            return [];
        }

        var config = new ExpectedConfig(raft.Members);
        var voters = core.Nodes.ConvertAll(machine => machine.Name).FindAll(config.IsVoter);

        // One of the ready nodes leads, or could in place of a leader outside the core.
        var ready = voters.FindAll(name => raft.FindPeer(name) is not { SnapshotIndex: not 0 });
        var writeQuorum = Math.Max(raft.Settings?.WriteQuorum ?? 0, raft.LatestSettings!.WriteQuorum);
        var shortHalves = config.Halves.Where(half =>
            ready.Count <= writeQuorum || half.Count(ready.Contains) <= ExpectedConfig.GetTolerance(half.Length));
        var awaited = shortHalves.SelectMany(half => half).Intersect(voters).ToList();
        return snapshots.GetReceivers(leader).FindAll(peer => awaited.Contains(peer.Id));
    }

    // The network is asked, and not the followers, whose timeout is under test.
    private bool IsHeard(Machine leader, TimeSpan interval) =>
        core.Nodes.Exists(machine => world.Network.GetSilence(leader.Name, machine.Name) <= interval);

    // Each snapshot that is installed changes the last index.
    private bool TryAllowSnapshot(Peer receiver)
    {
        _snapshots.Add((receiver.Id, world.GetMachine(receiver.Id).Replica?.Raft.LastIndex));
        return _snapshots.Count(snapshot => snapshot.Receiver == receiver.Id) <= MaxSnapshotsPerNode;
    }
}
