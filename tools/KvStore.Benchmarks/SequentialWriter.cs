using System.Net;
using System.Net.Sockets;
using System.Text;

namespace KvStore.Benchmarks;

/// <summary>
/// A Redis client that sends one write after another, and never retries, so that it sees every pause and every error.
/// </summary>
internal sealed class SequentialWriter(IPEndPoint endPoint) : IDisposable
{
    private const int TimeoutMs = 60_000;

    private static readonly TimeSpan ReconnectDelay = TimeSpan.FromMilliseconds(10);

    private TcpClient? _client;
    private StreamReader? _replies;

    /// <summary>Sets keys until a duration has passed, and returns each write.</summary>
    public List<Write> Run(TimeSpan duration, CancellationToken cancellationToken)
    {
        var clock = Stopwatch.StartNew();
        List<Write> writes = [];
        while (clock.Elapsed < duration && !cancellationToken.IsCancellationRequested)
        {
            var startedAt = clock.Elapsed;
            var isOk = TrySend(["SET", $"writer:{writes.Count % 1_000}", "value"]);
            var endedAt = clock.Elapsed;
            writes.Add(new Write(endedAt, endedAt - startedAt, IsError: !isOk));
        }

        return writes;
    }

    /// <summary>Sends a command of ASCII text, and returns whether the reply is <c>OK</c>.</summary>
    public bool TrySend(IReadOnlyList<string> command)
    {
        var request = new StringBuilder($"*{command.Count}\r\n");
        foreach (var argument in command)
        {
            request.Append('$').Append(argument.Length).Append("\r\n").Append(argument).Append("\r\n");
        }

        try
        {
            if (_client is null)
            {
                _client = new TcpClient { NoDelay = true, ReceiveTimeout = TimeoutMs, SendTimeout = TimeoutMs };
                _client.Connect(endPoint);
                _replies = new StreamReader(_client.GetStream());
            }

            _client.GetStream().Write(Encoding.ASCII.GetBytes(request.ToString()));
            return (_replies!.ReadLine() ?? throw new EndOfStreamException()) == "+OK";
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            Dispose();
            Thread.Sleep(ReconnectDelay);
            return false;
        }
    }

    /// <summary>Closes the connection. The next write opens another.</summary>
    public void Dispose()
    {
        _replies?.Dispose();
        _client?.Dispose();
        _client = null;
    }

    /// <param name="EndedAt">The time since the start of the run.</param>
    /// <param name="IsError">Whether the reply was an error, or the connection failed.</param>
    public readonly record struct Write(TimeSpan EndedAt, TimeSpan Latency, bool IsError);
}
