using System.Net;
using System.Net.Sockets;

namespace KvStore.Analysis.Bench;

/// <summary>
/// Connections to one server, each with one request at a time, on one thread: it shares the processors with the server,
/// so no answer may cost it the change to another thread.
/// </summary>
internal sealed class LoadGenerator(Protocol protocol)
{
    private static readonly TimeSpan NoAnswer = TimeSpan.FromSeconds(30);

    /// <summary>From the first request to the last answer.</summary>
    public TimeSpan Elapsed { get; private set; }

    /// <summary>Of each good answer.</summary>
    public List<double> LatencyMs { get; } = [];

    /// <summary>How many answers were not what was asked for.</summary>
    public long Errors { get; private set; }

    public string? FirstError { get; private set; }

    /// <summary>
    /// Sends the next request on a connection when it has its answer, until the time is over; then awaits the answers.
    /// </summary>
    /// <param name="keys">The keys, one for each request; when they end, so does the run.</param>
    /// <exception cref="SocketException">The server takes no connection, gives one up, or answers no more.</exception>
    public void Run(
        IPEndPoint server,
        int connections,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        using var next = keys.GetEnumerator();
        Connection[] all = [.. Enumerable.Range(0, connections).Select(_ => new Connection { NoDelay = true })];
        try
        {
            Array.ForEach(all, connection => connection.Connect(server));
            var start = Stopwatch.GetTimestamp();
            var waiting = all.Where(TrySend).ToList();
            while (waiting.Count > 0)
            {
                var ready = new List<Connection>(waiting);
                Socket.Select(ready, null, null, NoAnswer);
                if (ready.Count == 0)
                {
                    throw new SocketException((int)SocketError.TimedOut);
                }

                foreach (var connection in ready.Where(TryReceive).Where(connection => !TrySend(connection)))
                {
                    waiting.Remove(connection);
                }
            }

            Elapsed = Stopwatch.GetElapsedTime(start);

            bool TrySend(Connection connection)
            {
                // Each sends one, however late.
                var isOver = connection.SentAt != 0 && Stopwatch.GetElapsedTime(start) >= duration;
                if (isOver || cancellationToken.IsCancellationRequested || !next.MoveNext())
                {
                    return false;
                }

                connection.SentAt = Stopwatch.GetTimestamp();
                connection.Send(protocol.Request(next.Current));
                return true;
            }
        }
        finally
        {
            Array.ForEach(all, connection => connection.Dispose());
        }
    }

    // Whether the answer is whole now.
    private bool TryReceive(Connection connection)
    {
        if (connection.Filled == connection.Received.Length)
        {
            Array.Resize(ref connection.Received, 2 * connection.Filled);
        }

        var count = connection.Receive(connection.Received.AsSpan(connection.Filled));
        if (count == 0)
        {
            throw new SocketException((int)SocketError.ConnectionReset);
        }

        connection.Filled += count;
        var answer = connection.Received.AsSpan(0, connection.Filled);
        if (!protocol.IsWhole(answer, out var isGood))
        {
            return false;
        }

        if (isGood)
        {
            LatencyMs.Add(Stopwatch.GetElapsedTime(connection.SentAt).TotalMilliseconds);
        }
        else
        {
            Errors++;
            FirstError ??= Encoding.UTF8.GetString(answer);
        }

        connection.Filled = 0;
        return true;
    }

    private sealed class Connection() : Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
    {
        public byte[] Received = new byte[16 << 10];
        public int Filled;
        public long SentAt;
    }
}
