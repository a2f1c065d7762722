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
    /// <summary>The oldest format that this release reads. It writes this format from the start.</summary>
    public const int Oldest = 5;

    /// <summary>The <see cref="Latest"/> of the oldest release that can run in one cluster with this one.</summary>
    public const int OldestPeer = 6;

    /// <summary>The first format in which a collection records its size, and a database can have a limit.</summary>
    public const int Eviction = 6;

    /// <summary>The first format in which a store can be a shard.</summary>
    public const int Sharding = 6;

    /// <summary>The first format in which a slot map has generations and incarnations.</summary>
    public const int ShardIdentity = 7;

    /// <summary>The first format whose nodes read each other's reports of their fitness to lead.</summary>
    public const int FitnessReports = 8;

    /// <summary>The first format whose leader gives its followers a read index.</summary>
    public const int FollowerReads = 9;

    /// <summary>The first format whose members can be read replicas, and have zones.</summary>
    public const int ReadReplicas = 10;

    /// <summary>The first format whose followers report which keys they have read.</summary>
    public const int IdleTimes = 10;

    /// <summary>The latest format that this release can read.</summary>
    public const int Latest = 10;
}
