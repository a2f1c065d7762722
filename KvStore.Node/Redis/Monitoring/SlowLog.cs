using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Redis.Monitoring;

/// <summary>
/// The newest commands that took long, without what they waited for: neither disks nor other nodes count.
/// </summary>
internal sealed class SlowLog(ReplicationLoop loop)
{
    /// <summary>The setting that says from how many microseconds on a command is slow; below 0 none is.</summary>
    public const string Setting = "slowlog-log-slower-than";

    public const int LengthMax = 128;

    private const int ArgumentsMax = 32;
    private const int ArgumentBytesMax = 128;

    private readonly ConcurrentQueue<Reply> _slow = [];
    private long _lastId = -1;

    /// <summary>What is not slow yet, in ticks of the clock.</summary>
    public long TicksMax { get; private set; } = TicksOf(10_000);

    public void Put(long microseconds) => TicksMax = TicksOf(microseconds);

    public void Add(RedisConnection connection, Arguments request, long ticks)
    {
        var shown = Enumerable.Range(0, Math.Min(request.Count, ArgumentsMax)).Select(i => (Reply)(
            i == ArgumentsMax - 1 && request.Count > ArgumentsMax
                ? Encoding.UTF8.GetBytes($"... ({request.Count - i} more arguments)")
            : request[i].Length > ArgumentBytesMax ? Shorten(request[i].Span)
            : request[i].ToArray()));
        _slow.Enqueue(new Reply[]
        {
            Interlocked.Increment(ref _lastId),
            loop.ClusterTimeMs / 1_000,
            (long)loop.ToTimeSpan(ticks).TotalMicroseconds,
            shown.ToArray(),
            connection.Address, connection.Name,
        });
        while (_slow.Count > LengthMax && _slow.TryDequeue(out _))
        {
            // The oldest go.
        }
    }

    /// <summary>Carries out <c>SLOWLOG</c>.</summary>
    public Reply Answer(Arguments request)
    {
        switch (request.GetString(1).ToUpperInvariant(), request.Count)
        {
            case ("GET", 2 or 3):
                var count = request.Count == 2
                    ? 10
                    : request.GetInteger(2, "ERR count should be greater than or equal to -1", min: -1);
                return _slow.Reverse().Take(count < 0 ? LengthMax : (int)Math.Min(count, LengthMax)).ToArray();
            case ("LEN", 2):
                return _slow.Count;
            case ("RESET", 2):
                _slow.Clear();
                return Reply.Ok;
            default:
                throw ServerCommands.UnknownSubcommand(request);
        }
    }

    private static byte[] Shorten(ReadOnlySpan<byte> text) =>
        [.. text[..ArgumentBytesMax], .. Encoding.UTF8.GetBytes($"... ({text.Length - ArgumentBytesMax} more bytes)")];

    private static long TicksOf(long microseconds) =>
        microseconds < 0 ? long.MaxValue : (long)(Math.Min(microseconds, int.MaxValue) * (Stopwatch.Frequency / 1e6));
}
