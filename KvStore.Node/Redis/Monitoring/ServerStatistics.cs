using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Monitoring;

/// <summary>What a node counts of its Redis clients, beside their commands.</summary>
internal enum Counter
{
    Connections,
    RefusedConnections,
    BytesIn,
    BytesOut,
    Hits,
    Misses,
}

/// <summary>
/// Numbers for <c>INFO</c>. Each processor has its own ones, so that threads which count do not wait for each other;
/// who asks adds them up.
/// </summary>
internal sealed class ServerStatistics : IDisposable
{
    private const int ErrorsMax = 128; // Scripts make up words of their own.

    private static readonly int CountersEnd = Enum.GetValues<Counter>().Length;
    // For each command its calls, and the time that they took.
    private static readonly int End = CountersEnd + (2 * Command.All.Count);
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly long[][] _byProcessor =
        [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => new long[End])];
    private readonly ConcurrentDictionary<string, long> _errors = [];
    private readonly ITimer _timer;
    private long[] _before = new long[End]; // When the counting began.
    private (long Calls, long BytesIn, long BytesOut) _last;

    public ServerStatistics(TimeProvider time) => _timer = time.CreateTimer(_ => CountSecond(), null, Second, Second);

    /// <summary>What there was in the last second.</summary>
    public (long Calls, long BytesIn, long BytesOut) Rates { get; private set; }

    /// <summary>The words that errors began with, and how often.</summary>
    public ICollection<KeyValuePair<string, long>> Errors => _errors;

    /// <summary>The commands that were called, how often, and for how many ticks of the clock they ran.</summary>
    public IReadOnlyList<(Command Command, long Calls, long Ticks)> Calls =>
    [
        .. Command.All.Select(command => (command, Total(PlaceOf(command)), Total(PlaceOf(command) + 1)))
            .Where(call => call.Item2 > 0),
    ];

    public long this[Counter counter] => Total((int)counter);

    public void Add(Counter counter, long count = 1) => Interlocked.Add(ref OfThisProcessor()[(int)counter], count);

    /// <summary>A command has looked for keys.</summary>
    public void Looked((int Hits, int Misses) lookups)
    {
        if (lookups.Hits > 0)
        {
            Add(Counter.Hits, lookups.Hits);
        }

        if (lookups.Misses > 0)
        {
            Add(Counter.Misses, lookups.Misses);
        }
    }

    /// <summary>A command was called so often, and ran for so many ticks of the clock.</summary>
    public void Called(Command command, long calls, long ticks)
    {
        var counts = OfThisProcessor();
        var place = PlaceOf(command);
        Interlocked.Add(ref counts[place], calls);
        Interlocked.Add(ref counts[place + 1], ticks);
    }

    /// <summary>A client was told an error.</summary>
    public void Failed(in Reply error)
    {
        var text = error.Text.Span;
        var word = Encoding.UTF8.GetString(text[..(text.IndexOf((byte)' ') is > 0 and var end ? end : text.Length)]);
        if (_errors.Count < ErrorsMax || _errors.ContainsKey(word))
        {
            _errors.AddOrUpdate(word, 1, static (_, count) => count + 1);
        }
    }

    /// <summary>Begins anew.</summary>
    public void Reset()
    {
        _before = [.. Enumerable.Range(0, End).Select(place => Total(place) + _before[place])];
        _errors.Clear();
    }

    public void Dispose() => _timer.Dispose();

    private static int PlaceOf(Command command) => CountersEnd + (2 * command.Number);

    private long[] OfThisProcessor() => _byProcessor[Thread.GetCurrentProcessorId() % _byProcessor.Length];

    private long Total(int place) => _byProcessor.Sum(counts => Volatile.Read(ref counts[place])) - _before[place];

    private void CountSecond()
    {
        var now = (Calls.Sum(call => call.Calls), this[Counter.BytesIn], this[Counter.BytesOut]);
        Rates = (
            Math.Max(0, now.Item1 - _last.Calls),
            Math.Max(0, now.Item2 - _last.BytesIn),
            Math.Max(0, now.Item3 - _last.BytesOut));
        _last = now;
    }
}
