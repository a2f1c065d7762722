namespace KvStore.Raft;

/// <summary>What a node knows of another one, whoever leads.</summary>
public sealed class Peer(string id)
{
    /// <summary>Its name.</summary>
    public string Id => id;

    /// <summary>Whether there is a connection.</summary>
    public bool IsConnected { get; internal set; }

    /// <summary>The newest format that it can read, as it has said with its last connection.</summary>
    public int Format { get; internal set; }

    /// <summary>When it was last heard; null for never.</summary>
    public TimeSpan? LastContactAt { get; internal set; }

    /// <summary>Its disk, as its last message said.</summary>
    public string StoreId { get; internal set; } = "";

    /// <summary>Why it takes nothing from this node; null when it does.</summary>
    public string? RejectionReason { get; internal set; }

    /// <summary>Up to here it knows the log to be committed, as its last message said.</summary>
    internal long CommitIndex { get; set; }

    /// <summary>The index of the state that it is being sent; 0 for none.</summary>
    public long SnapshotIndex { get; internal set; }

    /// <inheritdoc cref="InstallSnapshot.SnapshotId"/>
    internal long SnapshotId { get; set; }

    /// <summary>The part of it that it was sent last, and when that or an answer to another one was.</summary>
    internal (int Number, TimeSpan MovedAt) SnapshotPart { get; set; }
}
