using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Harness;

/// <summary>
/// Collects the console output of node processes, and the test's remarks in between. The Aspire testing harness sends
/// that output to loggers named after the resources.
/// </summary>
internal sealed class ClusterLog : ILoggerProvider
{
    private readonly List<(DateTimeOffset At, string Text)> _lines = [];

    /// <summary>Adds a line, unless it repeats the previous one.</summary>
    public void Add(string line)
    {
        lock (_lines)
        {
            if (_lines.Count == 0 || _lines[^1].Text != line)
            {
                _lines.Add((TimeProvider.System.GetUtcNow(), line));
            }
        }
    }

    /// <summary>Returns the lines since the last <see cref="MoveTo"/> that contain a text.</summary>
    public IReadOnlyList<string> Find(string text)
    {
        lock (_lines)
        {
            return [.. _lines.Select(line => line.Text).Where(line => line.Contains(text, StringComparison.Ordinal))];
        }
    }

    /// <summary>Waits for a line that contains a text, and returns the first.</summary>
    public async Task<string> WaitForAsync(string text)
    {
        await Eventually.IsTrueAsync($"the log to say '{text}'", () => Task.FromResult(Find(text).Count > 0));
        return Find(text)[0];
    }

    /// <summary>Writes all lines to a test's output, and forgets them.</summary>
    public void MoveTo(ITestOutputHelper output)
    {
        lock (_lines)
        {
            _lines.ForEach(line => output.WriteLine($"{line.At:HH:mm:ss.fff} {line.Text}"));
            _lines.Clear();
        }
    }

    /// <inheritdoc />
    public ILogger CreateLogger(string categoryName) => new Logger(this, categoryName.Split('.')[^1]);

    /// <inheritdoc />
    public void Dispose()
    {
        // The lines are kept after the application stops, because a test may fail during shutdown.
    }

    private sealed class Logger(ClusterLog log, string source) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter) =>
            log.Add($"{source} | {formatter(state, exception)} {exception}");
    }
}
