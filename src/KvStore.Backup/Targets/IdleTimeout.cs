namespace KvStore.Backup;

/// <summary>Cancels a request that has stalled, but not one that transfers a large object slowly.</summary>
/// <remarks>As an <see cref="IProgress{T}"/>, it restarts whenever a transfer advances.</remarks>
internal sealed class IdleTimeout : IProgress<long>, IDisposable
{
    private readonly CancellationTokenSource _source;
    private readonly TimeSpan _timeout;

    public IdleTimeout(TimeSpan timeout, CancellationToken cancellationToken)
    {
        _source = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        _timeout = timeout;
        Token = _source.Token;
        Restart();
    }

    public CancellationToken Token { get; }

    public void Restart()
    {
        try
        {
            _source.CancelAfter(_timeout);
        }
        catch (ObjectDisposedException)
        {
            // The SDKs report progress on other threads, even after the request has completed.
        }
    }

    void IProgress<long>.Report(long value) => Restart();

    public void Dispose() => _source.Dispose();
}
