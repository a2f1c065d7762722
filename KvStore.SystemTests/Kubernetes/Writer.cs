using System.Net.Sockets;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>Writes new keys one after another, and records which were acknowledged and the longest pause.</summary>
/// <param name="write">Sets a key to its own name, and throws unless the write was acknowledged.</param>
internal sealed class Writer(string name, Func<string, CancellationToken, Task> write)
{
    /// <summary>How long a client waits for a connection before it tries another.</summary>
    public static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(25);

    private readonly Lock _gate = new();
    private readonly List<string> _acknowledged = [];
    private TimeSpan _longestPause;
    private TaskCompletionSource? _nextAcknowledgement;

    public string[] GetAcknowledgedKeys()
    {
        lock (_gate)
        {
            return [.. _acknowledged];
        }
    }

    /// <summary>Waits for the next acknowledgement, and returns the longest pause since the previous call.</summary>
    public async Task<TimeSpan> CompleteIntervalAsync()
    {
        var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Volatile.Write(ref _nextAcknowledgement, next);
        await next.Task;
        lock (_gate)
        {
            var pause = _longestPause;
            _longestPause = TimeSpan.Zero;
            return pause;
        }
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        var sinceAcknowledgement = Stopwatch.StartNew();
        string? lastError = null;
        for (var sequence = 0; !stopping.IsCancellationRequested; sequence++)
        {
            var key = $"{name}:{sequence}";
            try
            {
                using var timeout = new CancellationTokenSource(RequestTimeout);
                await write(key, timeout.Token);
                RecordAcknowledgement(key, sinceAcknowledgement.Elapsed);
                sinceAcknowledgement.Restart();
                lastError = null;
            }
            catch (Exception e) when (e is IOException or HttpRequestException or OperationCanceledException
                or SocketException)
            {
                if (e.Message != lastError)
                {
                    Console.Error.WriteLine($"{DateTime.UtcNow:HH:mm:ss.fff} {name}: {e.Message}");
                }

                lastError = e.Message;
            }

            await Task.Delay(Interval, CancellationToken.None);
        }
    }

    private void RecordAcknowledgement(string key, TimeSpan pause)
    {
        lock (_gate)
        {
            _acknowledged.Add(key);
            if (pause > _longestPause)
            {
                _longestPause = pause;
            }
        }

        Volatile.Read(ref _nextAcknowledgement)?.TrySetResult();
    }
}
