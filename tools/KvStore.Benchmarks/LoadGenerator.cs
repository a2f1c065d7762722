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

    /// <summary>
    /// The endpoints over which the connections are spread, in place of the server. A client that reads elsewhere
    /// opens a second connection for its writes, and still has one request in flight.
    /// </summary>
    public IReadOnlyList<IPEndPoint>? Readers { get; init; }

    /// <summary>How long requests are sent before the duration begins. Only their errors are recorded.</summary>
    public TimeSpan RampUp { get; init; }

    /// <summary>Called at the end of <see cref="RampUp"/>, unless that is zero.</summary>
    public Action? OnRampedUp { get; init; }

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
        var readers = Readers ?? [server];
        List<Connection> connections = [];
        long start;
        var countInTime = 0;
        var isRampingUp = RampUp > TimeSpan.Zero;
        try
        {
            var opened = Enumerable.Range(0, connectionCount)
                .Select(index => Open(readers[index % readers.Count], createProtocol(), twin: null))
                .ToList();
            start = Time.GetTimestamp();
            var inFlight = opened.Select(SendRequest).OfType<Connection>().ToList();
            while (inFlight.Count > 0)
            {
                foreach (var connection in WaitForReadable(inFlight))
                {
                    var awaited = TryReceiveResponse(connection) ? SendRequest(connection) : connection;
                    if (awaited is null)
                    {
                        inFlight.Remove(connection);
                    }
                    else if (awaited != connection)
                    {
                        inFlight[inFlight.IndexOf(connection)] = awaited;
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

        Connection Open(IPEndPoint endPoint, IProtocol protocol, Connection? twin)
        {
            var connection = new Connection(protocol) { NoDelay = true, CanWrite = endPoint.Equals(server) };
            connections.Add(connection);
            connection.Twin = twin;
            connection.Connect(endPoint);
            return connection;
        }

        // Returns the connection on which the response will arrive, or null if the client has finished.
        Connection? SendRequest(Connection connection)
        {
            if (isRampingUp && Time.GetElapsedTime(start) >= RampUp)
            {
                isRampingUp = false;
                LatenciesMs.Clear();
                OnRampedUp?.Invoke();
                start = Time.GetTimestamp();
            }

            // Every connection sends at least one request, however short the duration is.
            var isFinished = !isRampingUp && connection.SendTimestamp != 0 && Time.GetElapsedTime(start) >= duration;
            isFinished |= StopsOnError && Errors > 0;
            if (isFinished || cancellationToken.IsCancellationRequested || !remainingKeys.MoveNext())
            {
                return null;
            }

            countInTime = LatenciesMs.Count;
            var timestamp = Time.GetTimestamp();
            var request = connection.Protocol.FormatRequest(remainingKeys.Current);
            var sender = connection;
            if (connection is { CanWrite: false, Protocol.IsReadOnly: false })
            {
                connection.Twin ??= Open(server, connection.Protocol, twin: connection);
                sender = connection.Twin;
            }
            else if (connection is { CanWrite: true, Twin: { } reader, Protocol.IsReadOnly: true })
            {
                sender = reader;
            }

            sender.SendTimestamp = timestamp;
            sender.Send(request);
            return sender;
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
        public bool CanWrite;
        public Connection? Twin; // The same client's other connection.
    }
}
