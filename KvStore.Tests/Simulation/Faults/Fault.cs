namespace KvStore.Tests.Simulation;

/// <summary>
/// The kinds of fault. Each seed enables its own subset. To add one, name it here and give it a row in
/// <see cref="FaultInjector.Kinds"/>.
/// </summary>
internal enum Fault
{
    /// <summary>One node crashes and restarts.</summary>
    Crash,

    /// <summary>All nodes crash at once.</summary>
    PowerFailure,

    /// <summary>A node's next fsync fails, or the node crashes during it.</summary>
    FailedSync,

    /// <summary>A node restarts with an empty disk.</summary>
    Wipe,

    /// <summary>Another program fills the disk of one node, or of all.</summary>
    FullDisk,

    /// <summary>A bit flips in a node's store.</summary>
    FlippedBit,

    /// <summary>A node's disk fails some of its reads.</summary>
    ReadErrors,

    /// <summary>A node restarts from an earlier copy of its disk.</summary>
    StaleDisk,

    /// <summary>The fsyncs of one node, or of all, take up to 8 s.</summary>
    SlowSync,

    /// <summary>
    /// The run has a <see cref="LivenessCheck"/>, and one fault of this kind for each node outside its core.
    /// </summary>
    Permanent,

    /// <summary>A node's process is suspended.</summary>
    Pause,

    /// <summary>A node is cut off from all others.</summary>
    Isolation,

    /// <summary>One direction of one link is blocked.</summary>
    OneWayLink,

    /// <summary>The cluster is split in two.</summary>
    Split,

    /// <summary>The operator pauses replication to a follower.</summary>
    PausedReplication,

    /// <summary>The operator changes the write quorum and the simulated lag.</summary>
    SettingsChange,

    /// <summary>A wall clock jumps, or is corrected.</summary>
    ClockJump,

    /// <summary>Again and again, the wall clocks of a majority or of all nodes make a step.</summary>
    ClockSteps,

    /// <summary>The monotonic clocks drift by as much as leases allow.</summary>
    ClockDrift,

    /// <summary>The operator chooses another preferred leader.</summary>
    LeaderChange,

    /// <summary>The network loses a share of all messages.</summary>
    MessageLoss,

    /// <summary>The network delivers a share of all messages again, much later.</summary>
    MessageDuplication,

    /// <summary>Nodes crash, pause or lose their connections while they send or receive a snapshot.</summary>
    InterruptedSnapshots,

    /// <summary>A row appears in a state machine with valid checksums.</summary>
    SilentDivergence,

    /// <summary>The backup target is down or slow, fails requests, or garbles objects.</summary>
    BackupTarget,

    /// <summary>Other programs leave some disks little more than their reserve, so that the quota applies.</summary>
    LowDiskSpace,

    /// <summary>A node hands its leadership over, exits and restarts.</summary>
    Shutdown,

    /// <summary>The operator adds empty or former nodes, and removes, promotes and demotes nodes.</summary>
    MembershipChange,

    /// <summary>Nodes crash, or the network splits, right after a step of a membership change.</summary>
    InterruptedChanges,
}
