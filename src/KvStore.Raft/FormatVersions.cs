namespace KvStore.Raft;

/// <summary>
/// Versions of the disk and wire format. A release that writes something its predecessor cannot read increments the
/// version, and uses the new features only after all nodes are upgraded and the cluster's format is raised (Rule 16).
/// </summary>
/// <remarks>
/// Development builds before commit e7e60940 also called their data format 5, but had other layouts of some entries and
/// rows. Those are recognized where they would be read, and refused.
/// </remarks>
public static class FormatVersions
{
    /// <summary>The oldest format that this release reads.</summary>
    public const int Oldest = 5;

    /// <summary>The first format in which a collection records its size, and a database can have a limit.</summary>
    public const int Eviction = 6;

    /// <summary>
    /// The <see cref="Latest"/> of the oldest release that can run in one cluster with this one. A leader raises an
    /// older cluster to this format with its first entry.
    /// </summary>
    public const int OldestPeer = 10;

    /// <summary>The first format in which the log records the steps of the wall clocks (Rule 15).</summary>
    public const int ClockSteps = 11;

    /// <summary>The first format whose nodes ask each other for their part of an answer, such as a slow log.</summary>
    public const int PeerQueries = 11;

    /// <summary>The first format whose nodes can follow a log that has skipped indexes after a restore.</summary>
    public const int IndexGaps = 11;

    /// <summary>The first format in which a key can hold a JSON document.</summary>
    public const int Json = 11;

    /// <summary>The first format in which the catalog can list search indexes.</summary>
    public const int Search = 11;

    /// <summary>The latest format that this release can read.</summary>
    public const int Latest = 11;
}
