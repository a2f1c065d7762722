namespace KvStore.Proxy;

/// <summary>Tells a session where to go: to the leader, or to the node that a reader has been given.</summary>
internal interface IRoute
{
    /// <summary>The node, or null while there is none.</summary>
    Upstream? Current { get; }

    /// <summary>Returns the node, waiting for one if necessary.</summary>
    /// <returns>Null if there is none within <paramref name="timeout"/>.</returns>
    ValueTask<Upstream?> WaitAsync(TimeSpan timeout, CancellationToken cancellationToken);
}
