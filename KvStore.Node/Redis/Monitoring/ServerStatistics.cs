using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The counters that <c>INFO</c> reports. Each processor updates its own copy to avoid contention, and reading a
/// counter sums the copies. Thread-safe.
/// </summary>
internal sealed class ServerStatistics : IDisposable
{
    private const int MaxErrorCodes = 128; // Scripts can return arbitrary error codes.

    // As in Redis, an error counts as ERR unless its code ends within 32 bytes, including the leading '-'.
    private const int MaxErrorCodeBytes = 30;

    // Each copy has one slot per Counter, followed by these slots for each command.
    private const int CallsSlot = 0;
    private const int TicksSlot = 1;
    private const int RejectedSlot = 2;
    private const int FailedSlot = 3;
    private const int SlotsPerCommand = 4;

    private static readonly int CounterCount = Enum.GetValues<Counter>().Length;
    private static readonly TimeSpan RateInterval = TimeSpan.FromSeconds(1);

    private readonly CommandTable _commands;
    private readonly long[][] _slotsByProcessor;
    private readonly long[]?[][] _latenciesByProcessor; // By command, and allocated at its first call.
    private readonly ConcurrentDictionary<string, long> _errors = [];
    private readonly ITimer _rateTimer;
    private long[] _baseline; // The sums at the last reset.
    private (long Calls, long BytesIn, long BytesOut) _previousTotals;

    public ServerStatistics(TimeProvider time, CommandTable commands)
    {
        var slotCount = CounterCount + (SlotsPerCommand * commands.All.Count);
        _commands = commands;
        _slotsByProcessor = [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => new long[slotCount])];
        _latenciesByProcessor = Array.ConvertAll(_slotsByProcessor, _ => new long[]?[commands.All.Count]);
        _baseline = new long[slotCount];
        _rateTimer = time.CreateTimer(_ => UpdateRates(), null, RateInterval, RateInterval);
    }

    /// <summary>The traffic during the last full second.</summary>
    public (long Calls, long BytesIn, long BytesOut) Rates { get; private set; }

    /// <summary>The number of error replies by error code, which is the first word of the message.</summary>
    public ICollection<KeyValuePair<string, long>> Errors => _errors;

    public long this[Counter counter] => GetTotal((int)counter);

    /// <summary>Returns the commands that have been requested, with their total duration in timestamp ticks.</summary>
    public IEnumerable<(Command Command, long Calls, long Ticks, long Rejected, long Failed)> GetCommandCalls() =>
        from command in _commands.All
        let slot = GetSlot(command)
        let calls = GetTotal(slot + CallsSlot)
        let rejected = GetTotal(slot + RejectedSlot)
        where calls > 0 || rejected > 0
        select (command, calls, GetTotal(slot + TicksSlot), rejected, GetTotal(slot + FailedSlot));

    /// <summary>Returns the commands that have been timed, with the distribution of their durations.</summary>
    public IEnumerable<(Command Command, LatencyHistogram Histogram)> GetLatencies()
    {
        foreach (var command in _commands.All)
        {
            long[]? sums = null;
            foreach (var counts in _latenciesByProcessor.Select(latencies => latencies[command.Id]).OfType<long[]>())
            {
                sums ??= new long[counts.Length];
                for (var bucket = 0; bucket < counts.Length; bucket++)
                {
                    sums[bucket] += counts[bucket];
                }
            }

            if (sums is not null && new LatencyHistogram(sums) is { Count: > 0 } histogram)
            {
                yield return (command, histogram);
            }
        }
    }

    /// <summary>Returns the number of calls of all commands.</summary>
    public long GetTotalCalls() => _commands.All.Sum(command => GetTotal(GetSlot(command) + CallsSlot));

    /// <summary>Returns the number of calls of all commands, including those before a <see cref="Reset"/>.</summary>
    public long GetCallsSinceStart() => _commands.All.Sum(command => Sum(GetSlot(command) + CallsSlot));

    /// <summary>Returns the number of read-only commands and HTTP reads of a key, regardless of resets.</summary>
    public long GetClientReadsSinceStart()
    {
        var readCommands = _commands.All.Where(command => command.Has(CommandFlags.ReadOnly));
        return readCommands.Sum(command => Sum(GetSlot(command) + CallsSlot)) + Sum((int)Counter.HttpKeyReads);
    }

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
    /// <param name="bucket">The <see cref="LatencyHistogram"/> bucket of each timed call; null for none.</param>
    /// <param name="timedCalls">How many calls the ticks stand for. They may have been counted earlier.</param>
    public void RecordCalls(Command command, long calls, long ticks, int? bucket, long timedCalls)
    {
        var processor = GetProcessor();
        var slots = _slotsByProcessor[processor];
        var slot = GetSlot(command);
        Interlocked.Add(ref slots[slot + CallsSlot], calls);
        Interlocked.Add(ref slots[slot + TicksSlot], ticks);
        if (bucket is { } index)
        {
            var counts = LazyInitializer.EnsureInitialized(
                ref _latenciesByProcessor[processor][command.Id], static () => new long[LatencyHistogram.BucketCount]);
            Interlocked.Add(ref counts[index], timedCalls);
        }
    }

    /// <summary>Records a request that was refused before its command could start.</summary>
    public void RecordRejection(Command command) =>
        Interlocked.Increment(ref GetLocalSlots()[GetSlot(command) + RejectedSlot]);

    /// <summary>Records an error reply.</summary>
    /// <param name="failed">The command that failed; null if none had started.</param>
    public void RecordError(in Reply error, Command? failed)
    {
        if (failed is not null)
        {
            Interlocked.Increment(ref GetLocalSlots()[GetSlot(failed) + FailedSlot]);
        }

        var message = error.Text.Span;
        var space = message[..Math.Min(message.Length, MaxErrorCodeBytes + 1)].IndexOf((byte)' ');
        var code = space > 0 ? Encoding.UTF8.GetString(message[..space]) : "ERR";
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
        Array.ForEach(_latenciesByProcessor, Array.Clear);
    }

    public void Dispose() => _rateTimer.Dispose();

    private static int GetSlot(Command command) => CounterCount + (SlotsPerCommand * command.Id);

    private int GetProcessor() => Thread.GetCurrentProcessorId() % _slotsByProcessor.Length;

    private long[] GetLocalSlots() => _slotsByProcessor[GetProcessor()];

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
