using KvStore.Node.Runtime;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The most recent slow commands, for <c>SLOWLOG</c>. A duration excludes the time that a command spends blocked, and
/// the time that a write spends being persisted and replicated. Thread-safe.
/// </summary>
internal sealed class SlowLog(ClusterTime clock, TimeProvider time)
{
    public const int DefaultThresholdMicroseconds = 10_000;

    /// <summary>The default number of entries that the log retains.</summary>
    public const int DefaultLength = 128;

    /// <summary>The limit on that number. An entry can take 7 KB.</summary>
    public const int MaxLength = 10_000;

    private const int MaxArguments = 32;
    private const int MaxArgumentBytes = 128;

    private readonly ConcurrentQueue<Reply> _entries = [];
    private long _lastId = -1;
    private volatile int _length = DefaultLength;

    /// <summary>The duration, in timestamp ticks, above which a command is logged.</summary>
    public long ThresholdTicks { get; private set; } = ToTicks(DefaultThresholdMicroseconds);

    public int Count => _entries.Count;

    /// <summary>Sets the threshold. A negative value disables the log.</summary>
    public void SetThreshold(long microseconds) => ThresholdTicks = ToTicks(microseconds);

    /// <summary>Sets the number of entries to retain.</summary>
    public void SetLength(int length)
    {
        _length = length;
        Trim();
    }

    /// <summary>Adds an entry, and evicts the oldest ones if the log is full.</summary>
    public void Add(Arguments request, long ticks, string clientAddress, string clientName)
    {
        var arguments = new Reply[Math.Min(request.Count, MaxArguments)];
        for (var i = 0; i < arguments.Length; i++)
        {
            arguments[i] = FormatArgument(request, i);
        }

        var id = Interlocked.Increment(ref _lastId);
        var unixSeconds = clock.UnixNowMs / 1_000;
        var microseconds = (long)time.GetElapsedTime(0, ticks).TotalMicroseconds;
        var name = clientName[..Math.Min(clientName.Length, MaxArgumentBytes)];
        _entries.Enqueue(new Reply[] { id, unixSeconds, microseconds, arguments, clientAddress, name });
        Trim();
    }

    /// <summary>Returns the newest entries, newest first, in the format of <c>SLOWLOG GET</c>.</summary>
    public Reply[] GetNewest(int count) => [.. _entries.Reverse().Take(count)];

    public void Clear() => _entries.Clear();

    private static byte[] FormatArgument(Arguments request, int index)
    {
        if (index == MaxArguments - 1 && request.Count > MaxArguments)
        {
            return Encoding.UTF8.GetBytes($"... ({request.Count - index} more arguments)");
        }

        var argument = request[index].Span;
        if (argument.Length <= MaxArgumentBytes)
        {
            return argument.ToArray();
        }

        var suffix = Encoding.UTF8.GetBytes($"... ({argument.Length - MaxArgumentBytes} more bytes)");
        return [.. argument[..MaxArgumentBytes], .. suffix];
    }

    private static long ToTicks(long microseconds) =>
        microseconds < 0 ? long.MaxValue : (long)(Math.Min(microseconds, int.MaxValue) * (Stopwatch.Frequency / 1e6));

    private void Trim()
    {
        while (_entries.Count > _length)
        {
            _entries.TryDequeue(out _);
        }
    }
}
