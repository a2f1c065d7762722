using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Import;

/// <summary>Reports the progress of a phase on standard error: a bar on a terminal, or periodic lines.</summary>
internal sealed class ProgressReporter : IDisposable
{
    private const int BarWidth = 30;

    private static readonly TimeSpan BarInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LineInterval = TimeSpan.FromSeconds(5);

    private readonly CliContext _context;
    private readonly string _verb;
    private readonly Func<long> _getTotal;
    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private readonly Lock _lock = new();
    private readonly Timer _timer;
    private long _keyCount;
    private bool _isDisposed;

    /// <param name="verb">What has happened to the counted keys, such as <c>copied</c>.</param>
    /// <param name="getTotal">Returns the estimated number of keys, or 0 while it is unknown.</param>
    public ProgressReporter(CliContext context, string verb, Func<long> getTotal)
    {
        _context = context;
        _verb = verb;
        _getTotal = getTotal;
        var interval = context.IsErrorTerminal ? BarInterval : LineInterval;
        _timer = new Timer(_ => Write(isFinal: false), null, interval, interval);
    }

    public long KeyCount => Interlocked.Read(ref _keyCount);

    /// <summary>Counts finished keys. Thread-safe.</summary>
    public void Add(int keyCount) => Interlocked.Add(ref _keyCount, keyCount);

    /// <summary>Writes the final count.</summary>
    public void Dispose()
    {
        _timer.Dispose();
        Write(isFinal: true);
    }

    private void Write(bool isFinal)
    {
        lock (_lock)
        {
            // A timer callback can still run after the timer is disposed.
            if (_isDisposed)
            {
                return;
            }

            _isDisposed = isFinal;
            var keyCount = KeyCount;
            var seconds = Stopwatch.GetElapsedTime(_startedAt).TotalSeconds;
            var text = string.Create(CultureInfo.InvariantCulture, $"{keyCount:N0} keys {_verb} in {seconds:N0} s");
            var line = _context.IsErrorTerminal ? $"\r{FormatBar(keyCount)}{text} " : text;
            var endsLine = isFinal || !_context.IsErrorTerminal;
            _context.Error.Write(endsLine ? line + Environment.NewLine : line);
        }
    }

    private string FormatBar(long keyCount)
    {
        var total = _getTotal();
        if (total == 0)
        {
            return "";
        }

        var ratio = Math.Min(1, keyCount / (double)total);
        var bar = new string('█', (int)(ratio * BarWidth)).PadRight(BarWidth, '░');
        return $"{bar} {ratio:P0}  ";
    }
}
