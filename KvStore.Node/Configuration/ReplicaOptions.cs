using KvStore.Search;
using KvStore.Storage;

namespace KvStore.Node.Configuration;

/// <summary>The settings of a replica, which the node and the simulation have in common.</summary>
internal record ReplicaOptions : RaftOptions
{
    /// <summary>
    /// <c>WRITE_TIMEOUT_MS</c>: how long a write waits for its quorum. It also limits how long a linearizable read or a
    /// read with a session token waits.
    /// </summary>
    public TimeSpan WriteTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary><c>QUOTA_MB</c>, in bytes: the limit on the size of the stored data; null for none.</summary>
    public long? QuotaBytes { get; init; }

    /// <summary>
    /// <c>MIN_FREE_DISK_MB</c>, in bytes: the free space that new data must leave; null to derive it from the sizes of
    /// the volume and the data.
    /// </summary>
    public long? MinFreeDiskBytes { get; init; }

    /// <summary>
    /// <c>MAXMEMORY</c>, <c>MAXMEMORY_POLICY</c> and their forms for one database: what applies until a client sets it.
    /// </summary>
    public EvictionSettings Eviction { get; init; } = EvictionSettings.None;

    /// <summary>
    /// <c>SCRUB_INTERVAL_SECONDS</c>: how often a node verifies its files, and how often the nodes compare their state
    /// hashes. With zero, they do so only at an operator's request.
    /// </summary>
    public TimeSpan ScrubInterval { get; init; }

    /// <summary><c>SCRUB_RATE_MB</c>, in bytes: how much each of those two may read per second.</summary>
    public long ScrubBytesPerSecond { get; init; } = 4 << 20;

    /// <summary>
    /// The maximum number of entries applied at once. In a larger batch more writes replace one another and never reach
    /// the disk, but the garbage collector has more entries to move, and the commit stalls the replication loop.
    /// </summary>
    public int MaxApplyEntries { get; init; } = 8_000;

    /// <summary>
    /// How long a follower keeps its cache after the last read of a key. Without a cache, a write costs it much less.
    /// </summary>
    public TimeSpan IdleCacheRetention { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>How long a follower goes on indexing entries after anything else has needed that.</summary>
    public TimeSpan MinIndexingTime { get; init; } = TimeSpan.FromSeconds(1);

    /// <inheritdoc cref="SearchEngine.BuildLimits"/>
    public IndexBuildLimits IndexBuildLimits { get; init; } = new();

    /// <summary>
    /// Whether a slow or hung disk costs a leader its role (Rule 13). False only for the nodes that tests run in one
    /// process, whose fsyncs mostly wait for a processor.
    /// </summary>
    public bool ReplacesSlowLeader { get; init; } = true;

    /// <summary>
    /// <c>COMMAND_TIMEOUT_MS</c>: how long a command or a script may run on a dedicated thread. A higher value lets a
    /// few commands keep all other large ones waiting for longer; a lower one fails large reads from a slow disk.
    /// </summary>
    public TimeSpan MaxCommandTime { get; init; } = TimeSpan.FromMinutes(1);
}
