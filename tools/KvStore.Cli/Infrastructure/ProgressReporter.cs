namespace KvStore.Cli.Infrastructure;

/// <summary>Reports the progress of a phase on standard error: a bar on a terminal, or periodic lines.</summary>
internal sealed class ProgressReporter : IDisposable
{
    private const int BarWidth = 30;

    private static readonly TimeSpan BarInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LineInterval = TimeSpan.FromSeconds(5);

    private readonly CliContext _context;
    private readonly Func<long, string> _describe;
    private readonly Func<long> _getTotal;
    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private readonly Lock _lock = new();
    private readonly Timer _timer;
    private long _count;
    private bool _isDisposed;

    /// <param name="describe">Turns the count into a phrase such as <c>500 keys copied</c>.</param>
    /// <param name="getTotal">Returns the estimated final count, or 0 while it is unknown.</param>
    public ProgressReporter(CliContext context, Func<long, string> describe, Func<long> getTotal)
    {
        _context = context;
        _describe = describe;
        _getTotal = getTotal;
        var interval = context.IsErrorTerminal ? BarInterval : LineInterval;
        _timer = new Timer(_ => Write(isFinal: false), null, interval, interval);
    }

    public long Count => Interlocked.Read(ref _count);

    /// <summary>Counts finished keys or bytes. Thread-safe.</summary>
    public void Add(long count) => Interlocked.Add(ref _count, count);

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
            var count = Count;
            var seconds = Stopwatch.GetElapsedTime(_startedAt).TotalSeconds;
            var text = string.Create(CultureInfo.InvariantCulture, $"{_describe(count)} in {seconds:N0} s");
            var line = _context.IsErrorTerminal ? $"\r{FormatBar(count)}{text} " : text;
            var endsLine = isFinal || !_context.IsErrorTerminal;
            _context.Error.Write(endsLine ? line + Environment.NewLine : line);
        }
    }

    private string FormatBar(long count)
    {
        var total = _getTotal();
        if (total == 0)
        {
            return "";
        }

        var ratio = Math.Min(1, count / (double)total);
        var bar = new string('█', (int)(ratio * BarWidth)).PadRight(BarWidth, '░');
        return $"{bar} {ratio:P0}  ";
    }
}
