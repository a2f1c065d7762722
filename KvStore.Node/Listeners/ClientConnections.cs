using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Node.Listeners;

/// <summary>
/// The connections of both listeners. Each takes one of the files that the process may open, so that only so many are
/// served: the disk and the other nodes need theirs. And when the node stops, whoever sends half a request and no more
/// does not hold it up.
/// </summary>
internal sealed class ClientConnections
{
    private const int ServedMax = 10_000;
    private const int QuietWaitsMax = 4;
    // A node has 280 open before the first client comes, and the database opens more as it grows.
    private const int FilesKept = 450;

    private static readonly TimeSpan FirstPatience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan LastPatience = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Quiet = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan FaultPause = TimeSpan.FromMilliseconds(10);

    private readonly ConcurrentDictionary<ConnectionContext, bool> _served = [];
    private readonly ReplicationLoop _loop;
    private volatile bool _isLeaving;
    private volatile bool _haveWritersCome;

    /// <exception cref="IOException">The process may open too few files.</exception>
    public ClientConnections(ReplicationLoop loop) => _loop = MaxOpenFiles > FilesKept ? loop
        : throw new IOException(
            $"This process may open {MaxOpenFiles} files; a node needs more than {FilesKept}: raise the limit (ulimit -n).");

    /// <summary>How many files this process may have open; as many as it likes where the system does not say.</summary>
    public static int MaxOpenFiles { get; } = FindFilesMax();

    /// <summary>How many are served at once.</summary>
    public static int MaxClients { get; } = Math.Min(ServedMax, MaxOpenFiles - FilesKept);

    /// <summary>What a client is told that is one too many.</summary>
    public static string LimitMessage { get; } =
        $"This node serves {MaxClients} clients at once, as its limit of open files allows (ulimit -n).";

    /// <summary>
    /// Accepts connections until the listener or <paramref name="stopping"/> ends that. A failure ends one connection
    /// at most.
    /// </summary>
    public static async Task AcceptAsync(
        IConnectionListener listener, Action<ConnectionContext> serve, ILogger logger, CancellationToken stopping)
    {
        while (true)
        {
            ConnectionContext? client = null;
            try
            {
                client = await listener.AcceptAsync(stopping);
                if (client is null)
                {
                    return;
                }

                serve(client);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                logger.AcceptFailed(e);
                client?.Abort();
                // As a rule the process has no files left, until a client is gone.
                await Task.Delay(FaultPause, stopping);
            }
        }
    }

    /// <summary>Serves a connection until it ends.</summary>
    /// <param name="refuse">Answers a client that is one too many.</param>
    public async Task ServeAsync(ConnectionContext connection, Func<Task> serve, Func<Task> refuse)
    {
        _served[connection] = true;
        try
        {
            await (_served.Count <= MaxClients ? serve() : refuse());
        }
        finally
        {
            _served.TryRemove(connection, out _);
        }
    }

    /// <summary>The same for HTTP, by which the other nodes come too: they are served in any case.</summary>
    /// <param name="peerProtocol">What only other nodes ask for, in plain text with TLS too.</param>
    public Task ServeHttpAsync(ConnectionContext connection, ConnectionDelegate next, string peerProtocol)
    {
        return ServeAsync(connection, () => next(connection), RefuseAsync);

        async Task RefuseAsync()
        {
            using var limited = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed);
            limited.CancelAfter(FirstPatience);
            await using var hurry = limited.Token.Register(connection.Transport.Input.CancelPendingRead);
            var first = await connection.Transport.Input.ReadAsync();
            var isPeer = first.Buffer.ToArray().AsSpan().IndexOf(Encoding.ASCII.GetBytes(peerProtocol)) >= 0;
            connection.Transport.Input.AdvanceTo(first.Buffer.Start);
            if (isPeer)
            {
                await next(connection);
                return;
            }

            var body =
                $$"""{"type":"about:blank","title":"Service Unavailable","status":503,"detail":"{{LimitMessage}}"}""";
            await connection.Transport.Output.WriteAsync(Encoding.ASCII.GetBytes(
                "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/problem+json\r\nRetry-After: 5\r\nConnection: close\r\n"
                + $"Content-Length: {body.Length}\r\n\r\n{body}"));
        }
    }

    /// <summary>
    /// This node has handed over and is about to stop: waits until writers come here no more, for 2 s at most. One
    /// whose connection is closed while its request is under way cannot know that nothing was written.
    /// </summary>
    public async Task WaitForWritersToLeaveAsync()
    {
        _isLeaving = _haveWritersCome = true;
        for (var waits = 0; waits < QuietWaitsMax && Interlocked.Exchange(ref _haveWritersCome, false); waits++)
        {
            await Task.Delay(Quiet);
        }
    }

    /// <summary>
    /// A write is about to be told that this node does not lead. If the node is leaving, no other is to follow on its
    /// connection.
    /// </summary>
    public void OnWriteRedirected(HttpContext write)
    {
        if (_isLeaving)
        {
            _haveWritersCome = true;
            write.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
        }
    }

    /// <summary>
    /// The node stops: ends the connections that are still there a while after all writes have their answers.
    /// </summary>
    public async Task CloseAllAsync()
    {
        await _loop.DrainAsync();
        await Task.Delay(LastPatience);
        foreach (var connection in _served.Keys)
        {
            connection.Abort();
        }
    }

    private static int FindFilesMax()
    {
        const string Limits = "/proc/self/limits";
        var lines = File.Exists(Limits) ? File.ReadLines(Limits) : [];
        var line = lines.FirstOrDefault(line => line.StartsWith("Max open files", StringComparison.Ordinal));
        return int.TryParse(line?.Split(' ', StringSplitOptions.RemoveEmptyEntries)[3], out var files)
            ? files
            : int.MaxValue;
    }
}
