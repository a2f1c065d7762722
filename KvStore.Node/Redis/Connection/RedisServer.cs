using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The state that all Redis clients of a node share.</summary>
internal sealed class RedisServer(
    NodeOptions options,
    ReplicationLoop loop,
    NodeStatus status,
    NodeStore store,
    CommandExecutor executor,
    ReadExecutor reads,
    PeerDirectory peers,
    AdvertisedAddresses addresses,
    ClusterTime clock,
    TimeProvider time,
    NodeMetrics metrics,
    CommandTable commands,
    UserStore users,
    PubSubBroker pubSub,
    ServerStatistics statistics,
    IInfoReport info,
    IHostApplicationLifetime lifetime) : IDisposable
{
    public NodeOptions Options => options;

    public ReplicationLoop Loop => loop;

    /// <inheritdoc cref="NodeStatus.Current"/>
    public ReplicaStatus Status => status.Current;

    /// <inheritdoc cref="NodeStatus.Unavailability"/>
    public string? Unavailability => status.Unavailability;

    /// <inheritdoc cref="StateMachine.Visible"/>
    public KeySource Visible => store.State.Visible;

    public CommandExecutor Executor => executor;

    public ReadExecutor Reads => reads;

    public PeerDirectory Peers => peers;

    public ClusterTime Clock => clock;

    public TimeProvider Time => time;

    public NodeMetrics Metrics => metrics;

    /// <summary>The address at which Redis clients reach this node.</summary>
    public Uri Url => new(addresses.RedisUrl);

    public CommandTable Commands => commands;

    public UserStore Users => users;

    public PubSubBroker PubSub => pubSub;

    public ServerStatistics Statistics => statistics;

    public SlowLog SlowLog { get; } = new(clock, time);

    public LocalScriptCache LocalScripts { get; } = new();

    public InlineReadTransactions InlineReads { get; } = new(store.State.Visible);

    /// <summary>The memory for large requests. Unread large replies can take as much again.</summary>
    public LargeRequestBudget RequestBudget { get; } =
        new(Math.Max(Limits.MaxRequestBytes, options.CacheBytes / 2), TimeProvider.System);

    public LargeReplyBudget ReplyBudget { get; } = new();

    /// <summary>A token that is canceled when the node begins to shut down.</summary>
    public CancellationToken Stopping => lifetime.ApplicationStopping;

    public IInfoReport Info => info;

    public TrackingTable Tracking { get; } = new(store);

    /// <summary>Each open connection, with the task that serves it. Only the listener modifies it.</summary>
    public ConcurrentDictionary<RedisConnection, Task> ServingTasks { get; } = [];

    /// <summary>A snapshot of the open connections.</summary>
    public ICollection<RedisConnection> Connections => ServingTasks.Keys;

    /// <summary>The parameters that clients have set on this node with <c>CONFIG SET</c>.</summary>
    public ConcurrentDictionary<string, string> ConfigOverrides { get; } = [];

    /// <summary>Returns the error for a write on a follower.</summary>
    public string FormatReadOnlyError(string leaderId)
    {
        var leader = peers.Find(leaderId)?.RedisUrl?.Authority ?? leaderId;
        return $"READONLY You can't write against a read only replica. The leader is {leader}.";
    }

    public void Dispose() => InlineReads.Dispose();
}
