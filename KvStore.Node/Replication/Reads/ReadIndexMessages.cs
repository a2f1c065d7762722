using System.Text.Json.Serialization;

namespace KvStore.Node.Replication;

/// <summary>What the leader does before it answers a request for a read index. The numbers are on the wire.</summary>
internal enum ReadIndexKind
{
    /// <summary>Nothing while it holds its lease. Otherwise a round of heartbeats confirms that it leads.</summary>
    Lease,

    /// <summary>It always waits for such a round, so that the read does not rely on clocks.</summary>
    Quorum,

    /// <summary>It also waits until its whole log is committed, because a read has seen an uncommitted entry.</summary>
    Commit,

    /// <summary>It also orders the read and a backdated write, because the read has met a recent expiry.</summary>
    SafeTime,

    /// <summary>It also logs the request's <see cref="ReadIndexRequest.Scripts"/>.</summary>
    Scripts,
}

/// <summary>Asks the leader how far a follower must be before it may read (Rule 25). Raft never sees it.</summary>
/// <param name="Id">Grows with each request, from a random start, so that no earlier process has used it.</param>
internal sealed record ReadIndexRequest(long Id, ReadIndexKind Kind) : Message
{
    /// <summary>The keys that reads have used since the previous request, for eviction.</summary>
    public IReadOnlyList<ulong> Accesses { get; init; } = [];

    /// <summary>The follower's <c>IdleTimes.TakeReport</c>, or null.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<ulong>? IdleTimeReport { get; init; }

    /// <summary>The scripts that clients of the reader endpoint have cached on the follower.</summary>
    public IReadOnlyList<SharedScript> Scripts { get; init; } = [];

    public ReadIndexResponse Refuse() => new(Id) { ClusterId = ClusterId, Term = Term, IsRefused = true };
}

/// <summary>The leader's state after a request has arrived. <see cref="Message.CommitIndex"/> is part of it.</summary>
/// <param name="Id">The ID of the request.</param>
internal sealed record ReadIndexResponse(long Id) : Message
{
    /// <summary>Whether the leader has no quorum, or is not replicating to the follower.</summary>
    public bool IsRefused { get; init; }

    /// <summary>The cluster time, in microseconds.</summary>
    public long TimeUs { get; init; }

    /// <summary>The leader's last index at that time.</summary>
    public long LastIndex { get; init; }

    /// <summary>The log up to <see cref="LastIndex"/> has every write that takes effect before this time.</summary>
    public long SafeTimeMs { get; init; }
}

/// <summary>A script that every node needs, because its client's next connection may be on any of them.</summary>
/// <param name="IsEvictable">False if it comes from <c>SCRIPT LOAD</c>.</param>
internal sealed record SharedScript(string Sha1, byte[] Source, bool IsEvictable);
