namespace KvStore.Raft;

/// <summary>The causes of a change of leader. The numbers are part of the wire format.</summary>
public enum LeaderChangeReason
{
    /// <summary>The reason has not reached this node.</summary>
    Unknown = 0,

    /// <summary>An election by a node that knew no leader, as after a start.</summary>
    NoLeader = 1,

    /// <summary>An election after the connection to the leader has closed.</summary>
    Disconnected = 2,

    /// <summary>An election after the leader has sent nothing for an election timeout.</summary>
    Silent = 3,

    /// <summary>An election after the leader has reported that it lacks a majority (Rule 4).</summary>
    NoMajority = 4,

    /// <summary>An election while the leader waits for its disk.</summary>
    HungDisk = 5,

    /// <summary>A transfer to the preferred leader.</summary>
    Preferred = 6,

    /// <summary>A transfer to a node whose disk is clearly faster.</summary>
    SlowDisk = 7,

    /// <summary>A transfer to a node that reaches a write quorum, or a clearly faster one.</summary>
    PoorQuorum = 8,

    /// <summary>A transfer from a leader that is behind in applying entries (Rule 12).</summary>
    Backlog = 9,

    /// <summary>A transfer from a leader that has no space for more data (Rule 19).</summary>
    Full = 10,

    /// <summary>A transfer from a leader on which a thread that serves clients makes no progress.</summary>
    Stalled = 11,

    /// <summary>A transfer from a leader whose store is damaged (Rule 20).</summary>
    Damaged = 12,

    /// <summary>A transfer from a leader that is being removed (Rule 22).</summary>
    Leaving = 13,

    /// <summary>A transfer from a leader that is shutting down.</summary>
    Stopping = 14,
}
