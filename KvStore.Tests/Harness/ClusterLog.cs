using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Harness;

/// <summary>
/// Collects the nodes' console output, which the Aspire testing harness sends to loggers named after the resources.
/// </summary>
internal sealed class ClusterLog : ILoggerProvider
{
    private const int MaxLines = 500_000;
    private readonly List<string> _lines = [];

    /// <summary>The number of lines collected so far.</summary>
    public int Count
    {
        get
        {
            lock (_lines)
            {
                return _lines.Count;
            }
        }
    }

    /// <summary>Returns the lines after the first <paramref name="count"/>.</summary>
    public IReadOnlyList<string> Since(int count)
    {
        lock (_lines)
        {
            return _lines[count..];
        }
    }

    /// <inheritdoc />
    public ILogger CreateLogger(string categoryName) => new Logger(this, categoryName.Split('.')[^1]);

    /// <inheritdoc />
    public void Dispose()
    {
        // The lines are kept after the application stops, because a test may fail during shutdown.
    }

    private void Add(string line)
    {
        lock (_lines)
        {
            if (_lines.Count < MaxLines)
            {
                _lines.Add(line);
            }
        }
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
            log.Add(
                $"{TimeProvider.System.GetUtcNow():HH:mm:ss.fff} {source} | {formatter(state, exception)} {exception}");
    }
}
