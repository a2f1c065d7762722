using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The counters that <c>INFO</c> reports. Each processor updates its own copy to avoid contention, and reading a
/// counter sums the copies. Thread-safe.
/// </summary>
internal sealed class ServerStatistics : IDisposable
{
    private const int MaxErrorCodes = 128; // Scripts can return arbitrary error codes.

    // Each copy has one slot per Counter, followed by two slots per command: its calls and its total duration.
    private static readonly int CounterCount = Enum.GetValues<Counter>().Length;
    private static readonly TimeSpan RateInterval = TimeSpan.FromSeconds(1);

    private readonly CommandTable _commands;
    private readonly long[][] _slotsByProcessor;
    private readonly ConcurrentDictionary<string, long> _errors = [];
    private readonly ITimer _rateTimer;
    private long[] _baseline; // The sums at the last reset.
    private (long Calls, long BytesIn, long BytesOut) _previousTotals;

    public ServerStatistics(TimeProvider time, CommandTable commands)
    {
        var slotCount = CounterCount + (2 * commands.All.Count);
        _commands = commands;
        _slotsByProcessor = [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => new long[slotCount])];
        _baseline = new long[slotCount];
        _rateTimer = time.CreateTimer(_ => UpdateRates(), null, RateInterval, RateInterval);
    }

    /// <summary>The traffic during the last full second.</summary>
    public (long Calls, long BytesIn, long BytesOut) Rates { get; private set; }

    /// <summary>The number of error replies by error code, which is the first word of the message.</summary>
    public ICollection<KeyValuePair<string, long>> Errors => _errors;

    public long this[Counter counter] => GetTotal((int)counter);

    /// <summary>Returns the commands that have been called, with their total duration in timestamp ticks.</summary>
    public IEnumerable<(Command Command, long Calls, long Ticks)> GetCommandCalls() =>
        from command in _commands.All
        let calls = GetTotal(GetSlot(command))
        where calls > 0
        select (command, calls, GetTotal(GetSlot(command) + 1));

    /// <summary>Returns the number of calls of all commands.</summary>
    public long GetTotalCalls() => GetCommandCalls().Sum(command => command.Calls);

    public void Add(Counter counter, long count = 1) => Interlocked.Add(ref GetLocalSlots()[(int)counter], count);

    /// <summary>Records key lookups for <c>keyspace_hits</c> and <c>keyspace_misses</c>.</summary>
    public void RecordLookups((int Hits, int Misses) lookups)
    {
        if (lookups.Hits > 0)
        {
            Add(Counter.KeyspaceHits, lookups.Hits);
        }

        if (lookups.Misses > 0)
        {
            Add(Counter.KeyspaceMisses, lookups.Misses);
        }
    }

    /// <summary>Records calls of a command and their total duration in timestamp ticks.</summary>
    public void RecordCalls(Command command, long calls, long ticks)
    {
        var slots = GetLocalSlots();
        var slot = GetSlot(command);
        Interlocked.Add(ref slots[slot], calls);
        Interlocked.Add(ref slots[slot + 1], ticks);
    }

    /// <summary>Records an error reply.</summary>
    public void RecordError(in Reply error)
    {
        var message = error.Text.Span;
        var space = message.IndexOf((byte)' ');
        var code = Encoding.UTF8.GetString(space > 0 ? message[..space] : message);
        if (_errors.Count < MaxErrorCodes || _errors.ContainsKey(code))
        {
            _errors.AddOrUpdate(code, 1, static (_, count) => count + 1);
        }
    }

    /// <summary>Resets all counters to zero, for <c>CONFIG RESETSTAT</c>.</summary>
    public void Reset()
    {
        _baseline = [.. Enumerable.Range(0, _baseline.Length).Select(Sum)];
        _errors.Clear();
    }

    public void Dispose() => _rateTimer.Dispose();

    private static int GetSlot(Command command) => CounterCount + (2 * command.Id);

    private long[] GetLocalSlots() => _slotsByProcessor[Thread.GetCurrentProcessorId() % _slotsByProcessor.Length];

    private long Sum(int slot) => _slotsByProcessor.Sum(slots => Volatile.Read(ref slots[slot]));

    private long GetTotal(int slot) => Sum(slot) - _baseline[slot];

    private void UpdateRates()
    {
        var totals = (Calls: GetTotalCalls(), BytesIn: this[Counter.BytesIn], BytesOut: this[Counter.BytesOut]);

        // The differences are negative right after a reset.
        Rates = (
            Math.Max(0, totals.Calls - _previousTotals.Calls),
            Math.Max(0, totals.BytesIn - _previousTotals.BytesIn),
            Math.Max(0, totals.BytesOut - _previousTotals.BytesOut));
        _previousTotals = totals;
    }
}
