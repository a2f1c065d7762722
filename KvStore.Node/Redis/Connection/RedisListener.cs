using System.Net;
using System.Net.Sockets;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Resp;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// Takes connections of Redis clients on <c>REDIS_PORT</c>. When the leader changes it ends them: clients then look who
/// leads, where they would find out only after many seconds. Those that only listen to channels stay, since to them all
/// nodes are equal, and those of programs that are told by a channel.
/// </summary>
internal sealed class RedisListener(
    NodeOptions options,
    ReplicationLoop loop,
    SocketThreads threads,
    PeerConnectionManager links,
    NodeMetrics metrics,
    ClientConnections clients,
    UserStore users,
    PubSubBroker channels,
    ServerStatistics statistics,
    IMemoryPoolFactory<byte> pools,
    IConfiguration configuration,
    IHostApplicationLifetime lifetime,
    ILoggerFactory loggers,
    ILogger<RedisListener> logger) : IHostedService
{
    // Some clients read nothing before they have sent everything. Their replies wait in memory: to wait for one would
    // be for ever.
    private const int UnreadBytesMax = 64 << 20;

    // StackExchange.Redis listens to it, and then asks all nodes who leads. If its connections ended all at once, it
    // would subscribe to each of its channels several times.
    private static readonly byte[] NewLeaderChannel = "__Booksleeve_MasterChanged"u8.ToArray();

    private static readonly byte[] PlainText =
        [.. "-ERR This port has TLS: connect with rediss://, or redis-cli --tls.\r\n"u8];

    public static readonly TimeSpan Forever = TimeSpan.FromDays(100_000);

    private readonly ConcurrentDictionary<RedisConnection, Task> _connections = [];
    private Task _serving = Task.CompletedTask;
    private int _accepted;

    public NodeOptions Options => options;

    public ReplicationLoop Loop => loop;

    public NodeMetrics Metrics => metrics;

    /// <summary>How Redis clients reach this node.</summary>
    public Uri Url => new(links.RedisUrl);

    public UserStore Users => users;

    public PubSubBroker Channels => channels;

    public ServerStatistics Statistics => statistics;

    public SlowLog SlowLog { get; } = new(loop);

    /// <summary>What <c>INFO</c> says.</summary>
    public InfoReport Info => field ??= new(this);

    /// <summary>Which clients keep which keys in their own memory.</summary>
    public Tracking.TrackingTable Tracking { get; } = new(loop);

    public ICollection<RedisConnection> Connections => _connections.Keys;

    /// <summary>What clients have set with <c>CONFIG SET</c>, and nothing here depends on.</summary>
    public ConcurrentDictionary<string, string> Tuning { get; } = [];

    /// <summary>Begins to listen, before other nodes ask on which port.</summary>
    /// <exception cref="IOException">Nobody can listen on the port.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        if (options.RedisPort is not { } port)
        {
            return;
        }

        try
        {
            IConnectionListenerFactory transport = options.UsesRuntimeSockets
                ? new SocketTransportFactory(
                    new OptionsWrapper<SocketTransportOptions>(new() { MaxWriteBufferSize = UnreadBytesMax }), loggers)
                : new SocketTransport(threads, UnreadBytesMax, pools);
            var listener = await transport.BindAsync(new IPEndPoint(FindAddress(), port), cancellationToken);
            logger.ListeningForRedis($"{listener.EndPoint}");
            loop.RedisPort = ((IPEndPoint)listener.EndPoint).Port;
            _serving = ServeAsync(listener);
        }
        catch (Exception e) when (e is AddressInUseException or SocketException)
        {
            throw new IOException($"REDIS_PORT is {port}, and the node cannot listen there. {e.Message}", e);
        }
    }

    /// <summary>Waits until all have their replies and are gone.</summary>
    public Task StopAsync(CancellationToken cancellationToken) => _serving;

    private async Task ServeAsync(IConnectionListener listener)
    {
        await using (listener) // Its connections take their memory from it.
        {
            // They end when the node stops.
            var stopping = lifetime.ApplicationStopping;
            await Task.WhenAll(
                    ClientConnections.AcceptAsync(listener, Serve, logger, stopping),
                    EndAtFailoversAsync(),
                    EndWithoutRightsAsync(),
                    channels.HearAsync(stopping),
                    KeyspaceNotifications.TellAsync(loop, channels, stopping),
                    Tracking.TellAsync(stopping))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await listener.UnbindAsync();
            _connections.Keys.ToList().ForEach(connection => connection.End());
            await Task.WhenAll(_connections.Values)
                .WaitAsync(options.WriteTimeout)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

            // Every write has its reply by now, and who has not read it will not.
            _connections.Keys.ToList().ForEach(connection => connection.Abort());
            await Task.WhenAll(_connections.Values);
        }
    }

    private void Serve(ConnectionContext client)
    {
        if (options.Certificates?.LocalCertificate is { } certificate)
        {
            client = new TlsConnection(client, certificate, PlainText, UnreadBytesMax);
        }

        var connection = new RedisConnection(client, this, ++_accepted);
        connection.Login.Begin();
        statistics.Add(Counter.Connections);
        _connections[connection] = Task.CompletedTask;
        var end = clients.ServeAsync(client, () => ServeAsync(connection), () => RefuseAsync(connection, client));
        _connections.TryUpdate(connection, end, Task.CompletedTask);
    }

    private async Task ServeAsync(RedisConnection connection)
    {
        await using (connection)
        {
            try
            {
                await connection.AnswerAsync();
            }
            catch (Exception e)
            {
                connection.Abort(); // As a rule the client is gone, or sends and does not read.
                if (e is not (IOException or OperationCanceledException or TimeoutException))
                {
                    logger.RedisConnectionFailed(e); // It is this client's trouble alone.
                }
            }
        }

        _connections.TryRemove(connection, out _);
    }

    private async Task RefuseAsync(RedisConnection connection, ConnectionContext client)
    {
        statistics.Add(Counter.RefusedConnections);
        Reply.Error($"ERR max number of clients reached. {ClientConnections.LimitMessage}")
            .WriteTo(client.Transport.Output, isResp3: false);
        await client.Transport.Output.FlushAsync();
        await client.DisposeAsync();
        _connections.TryRemove(connection, out _);
    }

    private async Task EndAtFailoversAsync()
    {
        string? known = null;
        while (true)
        {
            var before = known;
            (known, var since) = await loop.ReadWhenAsync(
                IsOther, Forever, replica => (LeaderOf(replica.Raft), replica.LeaderKnownAt))
                .WaitAsync(lifetime.ApplicationStopping);

            // Who has come since then knows the new leader. A program that is told asks all nodes, and waits for
            // seconds for one that is dead: then it learns sooner that this one leads when it has to connect again.
            var isToConnect =
                known == options.NodeId && !loop.Status.Peers.Any(peer => peer.NodeId == before && peer.IsConnected);
            var told = isToConnect
                ? []
                : channels.SubscribersOf(NewLeaderChannel).Select(other => other.Connection.Client).ToHashSet();
            var unaware = Connections.Where(
                connection =>
                    !connection.OnlyListens
                    && !told.Contains(connection.Client)
                    && (known is null || connection.Since < since));

            // One that has learned it meanwhile has begun to write here, and would lose writes with its connection.
            unaware.ToList().ForEach(
                known == options.NodeId ? connection => connection.EndUnlessTold() : connection => connection.End());
            if (known is not null)
            {
                TellOfLeader(before);
            }
        }

        // While nobody leads, followers keep their clients: they can read.
        bool IsOther(RaftNode raft) =>
            LeaderOf(raft) is var leader && leader != known && (leader is not null || known == options.NodeId);

        static string? LeaderOf(RaftNode raft) => raft.IsIsolated ? null : raft.ActiveLeaderId;
    }

    // Those of users who are gone, and those that hear channels which theirs may not hear any more. Redis does so too.
    private async Task EndWithoutRightsAsync()
    {
        while (true)
        {
            var list = users.Current;
            ConnectionCommands.End(Connections.Where(connection => !connection.Login.HasRights(list)));
            await loop.ReadWhenAsync(_ => !users.AreUnchanged(list), Forever, static _ => true)
                .WaitAsync(lifetime.ApplicationStopping);
        }
    }

    // Redis Sentinel has a channel for it as well.
    private void TellOfLeader(string? before)
    {
        channels.Hand(new Publication(PublicationKind.Plain, NewLeaderChannel, "*"u8.ToArray()));
        var from = loop.FindPeer(before)?.RedisUrl ?? Url;
        var to = loop.FindPeer(loop.Status.LeaderId)?.RedisUrl ?? Url;
        channels.Hand(new Publication(
            PublicationKind.Plain, "+switch-master"u8.ToArray(),
            Encoding.UTF8.GetBytes(
                $"{ReplicationCommands.MasterName} {from.IdnHost} {from.Port} {to.IdnHost} {to.Port}")));
    }

    // As HTTP does: for this machine alone, or for all, as in a container.
    private IPAddress FindAddress()
    {
        var ports = configuration[WebHostDefaults.HttpPortsKey] ?? configuration[WebHostDefaults.HttpsPortsKey];
        var ownUrl = ports is null ? "http://localhost" : "http://*";
        _ = Uri.TryCreate(
            (configuration[WebHostDefaults.ServerUrlsKey] ?? ownUrl).Split(';')[0], UriKind.Absolute, out var url);
        return IPAddress.TryParse(url?.IdnHost, out var address) ? address
            : url?.IsLoopback == true ? IPAddress.Loopback
            : Socket.OSSupportsIPv6 ? IPAddress.IPv6Any
            : IPAddress.Any;
    }
}
