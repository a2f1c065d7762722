using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Sharding;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>The state that all Redis clients of a node share.</summary>
/// <param name="Shards">Null unless the node belongs to a shard.</param>
internal sealed record RedisServer(
    NodeOptions Options,
    ReplicationLoop Loop,
    NodeStatus Node,
    NodeStore Store,
    CommandExecutor Executor,
    CommandQueue Queue,
    ClientPause Pause,
    AttemptFences Fences,
    ReadExecutor Reads,
    ReadIndexClient ReadIndexes,
    NodeThreads Threads,
    PeerDirectory Peers,
    PeerQueries Queries,
    AdvertisedAddresses Addresses,
    ClusterTime Clock,
    TimeProvider Time,
    NodeMetrics Metrics,
    CommandTable Commands,
    UserStore Users,
    PubSubBroker PubSub,
    ServerStatistics Statistics,
    Admission Admission,
    IInfoReport Info,
    MemoryBudget Memory,
    TcpKeepAlive KeepAlive,
    IHostApplicationLifetime Lifetime,
    ShardRouter? Shards = null) : IDisposable
{
    /// <inheritdoc cref="NodeStatus.Current"/>
    public ReplicaStatus Status => Node.Current;

    /// <inheritdoc cref="StateMachine.Visible"/>
    public KeySource Visible => Store.State.Visible;

    /// <summary>The server's mode in <c>HELLO</c> and <c>INFO</c>.</summary>
    public string Mode => Shards is null ? "standalone" : "cluster";

    /// <summary>The address at which Redis clients reach this node.</summary>
    public Uri Url => new(Addresses.RedisUrl);

    /// <summary>How long a client may be idle before it is closed; 0 for any time.</summary>
    public int IdleTimeoutSeconds { get; set; } = Options.IdleTimeoutSeconds;

    /// <summary>The IDs of the peers that are connected, but announced as down because they send nothing.</summary>
    public IReadOnlyList<string> SilentPeers { get; set; } = [];

    public CommandLog SlowLog { get; } = new(CommandLogKind.Slow, Options.NodeId, Clock);

    public CommandLog LargeRequestLog { get; } = new(CommandLogKind.LargeRequest, Options.NodeId, Clock);

    public CommandLog LargeReplyLog { get; } = new(CommandLogKind.LargeReply, Options.NodeId, Clock);

    public MonitorFeed Monitors { get; } = new(PubSub, Queries, Time);

    /// <summary>The <c>CLIENT PAUSE</c> of the reader endpoint, which holds up no other client.</summary>
    public ClientPause ReaderPause { get; } = new(Time);

    public LocalScriptCache LocalScripts { get; } = new();

    public RunningScripts RunningScripts { get; } = new();

    /// <summary>
    /// The transactions of the reads that are served inline. They belong to threads rather than to connections, so they
    /// stay in the processor's cache, and an idle connection does not keep the values of its last read alive.
    /// </summary>
    public ThreadLocal<Transaction> InlineReads { get; } = new(Reads.CreateTransaction);

    /// <summary>Like <see cref="InlineReads"/>, the transactions of the reads under a read index.</summary>
    public ThreadLocal<Transaction> ReadIndexReads { get; } = new(Reads.CreateReadIndexTransaction);

    /// <summary>Admits two exports at a time. Each has a thread, and keeps the engine from freeing space.</summary>
    public SemaphoreSlim ExportSlots { get; } = new(2);

    public BlockedReads BlockedReads { get; } = new(Store.State);

    /// <summary>A token that is canceled when the node begins to shut down.</summary>
    public CancellationToken Stopping => Lifetime.ApplicationStopping;

    public bool IsStopping => Stopping.IsCancellationRequested;

    public TrackingTable Tracking { get; } = new(Store, Memory);

    /// <summary>Each open connection, with the task that serves it. Only the listener modifies it.</summary>
    public ConcurrentDictionary<RedisConnection, Task> ServingTasks { get; } = [];

    /// <summary>A snapshot of the open connections.</summary>
    public ICollection<RedisConnection> Connections => ServingTasks.Keys;

    /// <summary>The connections that commands can see. One that was killed or has quit closes later.</summary>
    public IEnumerable<RedisConnection> LiveConnections =>
        Connections.Where(client => !client.IsKilled && !client.IsClosing);

    /// <summary>The parameters that clients have set with <c>CONFIG SET</c>, for this node or for all.</summary>
    public ConcurrentDictionary<string, string> ConfigOverrides { get; } = [];

    public CommandLog GetLog(CommandLogKind kind) => kind switch
    {
        CommandLogKind.LargeRequest => LargeRequestLog,
        CommandLogKind.LargeReply => LargeReplyLog,
        _ => SlowLog,
    };

    /// <summary>Returns the error for a write on a follower.</summary>
    public string FormatReadOnlyError(string leaderId)
    {
        var leader = Peers.Find(leaderId)?.RedisUrl?.Authority ?? leaderId;
        return $"READONLY You can't write against a read only replica. The leader is {leader}.";
    }

    /// <summary>Returns Valkey's error for a write on a follower; null if the leader's address is unknown.</summary>
    public string? FormatRedirect(string leaderId) =>
        Peers.Find(leaderId)?.RedisUrl is { } leader ? $"REDIRECT {leader.IdnHost}:{leader.Port}" : null;

    public void Dispose()
    {
        InlineReads.Dispose();
        ReadIndexReads.Dispose();
        ExportSlots.Dispose();
    }
}
