using System.Net;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks;

/// <summary>
/// A Redis client that sends one write after another, and never retries, so that it sees every pause and every error.
/// </summary>
internal sealed class SequentialWriter(IPEndPoint endPoint) : IDisposable
{
    private static readonly TimeSpan ReconnectDelay = TimeSpan.FromMilliseconds(10);

    private readonly RespConnection _connection = new(endPoint, TimeSpan.FromMinutes(1));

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
        try
        {
            return _connection.Execute(command) is ["+OK"];
        }
        catch (IOException)
        {
            Thread.Sleep(ReconnectDelay);
            return false;
        }
    }

    /// <summary>Closes the connection. The next write opens another.</summary>
    public void Dispose() => _connection.Dispose();

    /// <param name="EndedAt">The time since the start of the run.</param>
    /// <param name="IsError">Whether the reply was an error, or the connection failed.</param>
    public readonly record struct Write(TimeSpan EndedAt, TimeSpan Latency, bool IsError);
}
