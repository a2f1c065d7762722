namespace KvStore.SystemTests.Upgrade;

/// <summary>
/// A Redis client that increments a counter through a proxy until it is stopped. It fails on an <c>ERR</c> reply, and
/// on an increment that is lost or applied twice.
/// </summary>
internal sealed class ProxyWriter : IAsyncDisposable
{
    private static readonly TimeSpan WriteInterval = TimeSpan.FromMilliseconds(20);

    private readonly Task _writing;
    private volatile bool _isStopped;
    private long _counter;

    /// <summary>Starts writing.</summary>
    public ProxyWriter(NodeEndpoint proxy, ITestOutputHelper output) =>
        _writing = Task.Run(() => WriteAsync(proxy, output));

    /// <summary>Waits for a write that was sent after this call, or throws what the writer has failed with.</summary>
    public async Task WaitForWriteAsync()
    {
        var inFlight = Interlocked.Read(ref _counter) + 1;
        await Eventually.IsTrueAsync(
            "a write through the proxy",
            () => Task.FromResult(_writing.IsCompleted || Interlocked.Read(ref _counter) > inFlight));
        if (_writing.IsCompleted)
        {
            await _writing;
        }
    }

    /// <summary>Stops writing, and throws what the writer has failed with.</summary>
    public Task StopAsync()
    {
        _isStopped = true;
        return _writing;
    }

    public async ValueTask DisposeAsync() => await StopAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private async Task WriteAsync(NodeEndpoint proxy, ITestOutputHelper output)
    {
        var unknownCount = 0;
        while (!_isStopped)
        {
            using var redis = await proxy.ConnectRedisAsync();
            while (!_isStopped)
            {
                await Task.Delay(WriteInterval);
                redis.RenewDeadline();
                var reply = await redis.ExecuteAsync("INCR through-the-proxy");
                if (!reply.StartsWith(':'))
                {
                    // On a busy machine, an election or a timeout can interrupt a write at any moment.
                    Assert.False(reply.StartsWith("-ERR", StringComparison.Ordinal), reply);
                    output.WriteLine($"A write through the proxy was interrupted: {reply}");
                    unknownCount++;
                    break;
                }

                var value = long.Parse(reply[1..], CultureInfo.InvariantCulture);
                Assert.InRange(value, _counter + 1, _counter + 1 + unknownCount);
                unknownCount -= (int)(value - _counter - 1);
                Interlocked.Exchange(ref _counter, value);
            }
        }

        output.WriteLine($"{_counter} writes went through the proxy.");
    }
}
