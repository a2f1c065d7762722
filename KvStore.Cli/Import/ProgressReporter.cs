namespace KvStore.Cli.Import;

/// <summary>Shows how far something is: a bar on a terminal, and lines elsewhere.</summary>
/// <param name="done">What the keys are that are done, such as <c>moved</c>.</param>
/// <param name="total">How many there will be, more or less; 0 while that is not known.</param>
internal sealed class ProgressReporter : IDisposable
{
    private const int BarWidth = 30;

    private readonly string _done;
    private readonly Func<long> _total;
    private readonly long _since = Stopwatch.GetTimestamp();
    private readonly Timer _timer;
    private long _keys;

    public ProgressReporter(string done, Func<long> total)
    {
        _done = done;
        _total = total;
        var pause = TimeSpan.FromSeconds(Console.IsOutputRedirected ? 5 : 0.2);
        _timer = new Timer(_ => Show(), null, pause, pause);
    }

    /// <summary>Adds keys that are done; any thread.</summary>
    public void Add(int keys) => Interlocked.Add(ref _keys, keys);

    public void Dispose()
    {
        using var shown = new ManualResetEvent(false);
        if (_timer.Dispose(shown))
        {
            shown.WaitOne();
            Show();
            Console.Write(Console.IsOutputRedirected ? "" : Environment.NewLine);
        }
    }

    private void Show()
    {
        var keys = Interlocked.Read(ref _keys);
        var total = _total();
        var seconds = Stopwatch.GetElapsedTime(_since).TotalSeconds;
        var text = string.Create(CultureInfo.InvariantCulture, $"{keys:N0} keys {_done} in {seconds:N0} s");
        if (Console.IsOutputRedirected)
        {
            Console.WriteLine(text);
            return;
        }

        var share = total == 0 ? 0 : Math.Min(1, keys / (double)total);
        var bar = new string('█', (int)(share * BarWidth)).PadRight(BarWidth, '░');
        Console.Write($"\r{(total == 0 ? "" : $"{bar} {share:P0}  ")}{text} ");
    }
}
