namespace KvStore.Tests.Simulation;

/// <summary>
/// A time in which no write succeeds. Availability bounds it by a formula, with three allowances: a faulty leader that
/// is still heard, a snapshot that the quorum needs, and a large write.
/// </summary>
internal sealed class WriteGap(World world, HealthyCore core)
{
    // A failover can include a fetch of the log and a split vote. Each step is a round trip and an fsync.
    private const int MaxSteps = 10;

    // Writes from before the gap may have outrun a follower's first snapshot (Rule 12).
    private const int MaxSnapshotsPerNode = 2;

    // Two attempts at an election, for each of which a node that knows no leader waits 1.5 s and 1 s of jitter.
    private static readonly TimeSpan ElectionWaits = TimeSpan.FromSeconds(5);

    private readonly HashSet<(string Receiver, long? LastIndex)> _snapshots = [];
    private TimeSpan _length; // Without the time in which a snapshot or a large write has advanced.
    private TimeSpan _faultyLeaderTime; // The part of that until the core last heard a leader outside it.

    /// <summary>The part of the gap in which a snapshot has advanced.</summary>
    public TimeSpan SnapshotTime { get; private set; }

    /// <summary>T + 5 s + 10 × (round trip + fsync), and the simulated lag of the write that succeeds.</summary>
    public TimeSpan Bound => world.Options.Timeouts.Election
        + ElectionWaits
        + (MaxSteps * TimeSpan.FromMilliseconds((2 * world.Network.MaxDelayMs) + world.MaxSyncMs))
        + TimeSpan.FromMilliseconds(world.Leader?.Replica!.Raft.LatestSettings?.MaxDelayMs ?? 0);

    /// <summary>Whether the gap violates Availability.</summary>
    public bool IsViolation => _length - TimeSpans.Min(_faultyLeaderTime, YieldTime) > Bound;

    // Rule 13: the followers' reports expire, and the leader's quorum must then stay poor for a while.
    private TimeSpan YieldTime =>
        world.Options.Timeouts.Yield + TimeSpans.Max(world.Options.WriteTimeout, 2 * world.Options.Timeouts.Yield);

    /// <summary>Adds a poll in which no write has succeeded.</summary>
    /// <param name="isCoreHealthy">False if the premise of Availability did not hold in it.</param>
    /// <param name="hasCommit">Whether an entry has been committed in it.</param>
    /// <param name="receivers">The peers whose snapshots have advanced in it.</param>
    public void Extend(TimeSpan interval, bool isCoreHealthy, bool hasCommit, List<Peer> receivers)
    {
        // Other writes can have to wait for a large one, for as long as its fragments advance (Rule 18).
        var awaitsLargeWrite = hasCommit && world.Leader?.Replica!.Writes.Scheduler.IsPaused == true;
        if (receivers.FindAll(peer => core.Awaits(peer.Id, IsReceiving) && TryAllowSnapshot(peer)).Count > 0)
        {
            SnapshotTime += interval;
        }
        else if (isCoreHealthy && !awaitsLargeWrite)
        {
            _length += interval;
            if (world.Leader is { } leader && core.Outside.Contains(leader) && IsHeard(leader, interval))
            {
                _faultyLeaderTime = _length;
            }
        }
    }

    private bool IsReceiving(string name) => world.Leader?.Replica!.Raft.FindPeer(name) is { SnapshotIndex: not 0 };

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
