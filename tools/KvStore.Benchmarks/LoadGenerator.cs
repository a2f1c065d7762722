using System.Net;
using System.Net.Sockets;

namespace KvStore.Benchmarks;

/// <summary>
/// A closed-loop load generator: each connection has one request in flight. One thread drives all connections, because
/// the generator shares the CPUs with the server and cannot afford a context switch per response.
/// </summary>
/// <param name="createProtocol">Returns the protocol of a new connection.</param>
internal sealed class LoadGenerator(Func<IProtocol> createProtocol)
{
    // Longer than a node lets a command run, so that its error is what gets reported.
    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(300);

    /// <summary>Whether no request is sent after an unsuccessful response.</summary>
    public bool StopsOnError { get; init; }

    /// <summary>The clock of the duration and the latencies.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Successful requests per second.</summary>
    public double Throughput { get; private set; }

    /// <summary>The latency of each successful request.</summary>
    public List<double> LatenciesMs { get; } = [];

    /// <summary>The number of unsuccessful responses.</summary>
    public long Errors { get; private set; }

    /// <summary>The text of the first unsuccessful response, or null if there was none.</summary>
    public string? FirstError { get; private set; }

    /// <summary>Sends requests until the duration has elapsed, then waits for the outstanding responses.</summary>
    /// <param name="keys">The key of each request. The run stops early if this sequence is exhausted.</param>
    /// <exception cref="SocketException">The server refused or closed a connection, or stopped responding.</exception>
    public void Run(
        IPEndPoint server,
        int connectionCount,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        using var remainingKeys = keys.GetEnumerator();
        var connections = Enumerable.Range(0, connectionCount)
            .Select(_ => new Connection(createProtocol()) { NoDelay = true })
            .ToList();
        long start;
        var countInTime = 0;
        try
        {
            connections.ForEach(connection => connection.Connect(server));
            start = Time.GetTimestamp();
            var inFlight = connections.FindAll(TrySendRequest);
            while (inFlight.Count > 0)
            {
                foreach (var connection in WaitForReadable(inFlight))
                {
                    if (TryReceiveResponse(connection) && !TrySendRequest(connection))
                    {
                        inFlight.Remove(connection);
                    }
                }
            }

            // The last responses can be late only because no request follows them, as with a pipelined WAITAOF. But a
            // very slow server has no others.
            Throughput = Math.Max(
                countInTime / duration.TotalSeconds, LatenciesMs.Count / Time.GetElapsedTime(start).TotalSeconds);
        }
        finally
        {
            connections.ForEach(connection => connection.Dispose());
        }

        bool TrySendRequest(Connection connection)
        {
            // Every connection sends at least one request, however short the duration is.
            var isFinished = connection.SendTimestamp != 0 && Time.GetElapsedTime(start) >= duration;
            isFinished |= StopsOnError && Errors > 0;
            if (isFinished || cancellationToken.IsCancellationRequested || !remainingKeys.MoveNext())
            {
                return false;
            }

            countInTime = LatenciesMs.Count;
            connection.SendTimestamp = Time.GetTimestamp();
            connection.Send(connection.Protocol.FormatRequest(remainingKeys.Current));
            return true;
        }
    }

    private static List<Connection> WaitForReadable(List<Connection> connections)
    {
        var readable = new List<Connection>(connections);
        Socket.Select(readable, checkWrite: null, checkError: null, ResponseTimeout);
        return readable.Count > 0 ? readable : throw new SocketException((int)SocketError.TimedOut);
    }

    // Reads the available bytes. If they complete the response, records it and returns true.
    private bool TryReceiveResponse(Connection connection)
    {
        if (connection.BytesReceived == connection.Buffer.Length)
        {
            Array.Resize(ref connection.Buffer, 2 * connection.BytesReceived);
        }

        var count = connection.Receive(connection.Buffer.AsSpan(connection.BytesReceived));
        if (count == 0)
        {
            throw new SocketException((int)SocketError.ConnectionReset);
        }

        connection.BytesReceived += count;
        var response = connection.Buffer.AsSpan(0, connection.BytesReceived);
        if (!connection.Protocol.TryParseResponse(response, out var isSuccess))
        {
            return false;
        }

        connection.BytesReceived = 0;
        if (isSuccess && connection.Protocol.FormatFollowUp() is { IsEmpty: false } followUp)
        {
            connection.Send(followUp);
            return false;
        }

        if (isSuccess)
        {
            LatenciesMs.Add(Time.GetElapsedTime(connection.SendTimestamp).TotalMilliseconds);
        }
        else
        {
            Errors++;
            FirstError ??= Encoding.UTF8.GetString(response);
        }

        return true;
    }

    private sealed class Connection(IProtocol protocol)
        : Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
    {
        public readonly IProtocol Protocol = protocol;
        public byte[] Buffer = new byte[16 << 10];
        public int BytesReceived;
        public long SendTimestamp;
    }
}
