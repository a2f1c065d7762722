using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>
/// Holds back the requests to a leader until all of this proxy's subscribers are attached to it. A subscriber thus
/// receives every message that the proxy's clients publish there, or is disconnected. This class is thread-safe.
/// </summary>
internal sealed class SubscriberGate(TimeProvider time)
{
    /// <summary>How long the subscribers can hold up the other clients, for example by not reading.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(4);

    private readonly Lock _lock = new();
    private readonly Dictionary<ConnectionContext, Upstream?> _subscribers = [];
    private readonly Dictionary<Upstream, int> _attachedCounts = [];
    private readonly Dictionary<Upstream, TaskCompletionSource> _waiting = [];

    /// <summary>Records where a client with subscriptions is.</summary>
    /// <param name="leader">Null while the client is between two leaders.</param>
    public void Set(ConnectionContext subscriber, Upstream? leader)
    {
        lock (_lock)
        {
            AdjustCount(_subscribers.GetValueOrDefault(subscriber), -1);
            _subscribers[subscriber] = leader;
            AdjustCount(leader, 1);
            ReleaseWaiting();
        }
    }

    /// <summary>Forgets a client that has disconnected, or has no subscriptions left.</summary>
    public void Remove(ConnectionContext subscriber)
    {
        lock (_lock)
        {
            _subscribers.Remove(subscriber, out var leader);
            AdjustCount(leader, -1);
            ReleaseWaiting();
        }
    }

    /// <summary>
    /// Waits until requests may be sent to a leader, and disconnects the subscribers that take longer than
    /// <see cref="Timeout"/>. The caller must be attached to that leader, which shows that the subscribers can be too.
    /// </summary>
    /// <returns>False if the wait was canceled, or the leader has retired meanwhile.</returns>
    public async Task<bool> WaitAsync(Upstream leader, CancellationToken cancellationToken)
    {
        Task opened;
        lock (_lock)
        {
            if (HasAllSubscribers(leader))
            {
                return true;
            }

            _waiting.TryAdd(leader, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
            opened = _waiting[leader].Task;
        }

        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(leader.Retired, cancellationToken);
        await opened.WaitAsync(Timeout, time, waiting.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (opened.IsCompleted || waiting.IsCancellationRequested)
        {
            return opened.IsCompleted;
        }

        DisconnectAbsent(leader);
        return true;
    }

    private bool HasAllSubscribers(Upstream leader) => _attachedCounts.GetValueOrDefault(leader) == _subscribers.Count;

    private void AdjustCount(Upstream? leader, int delta)
    {
        if (leader is null)
        {
            return;
        }

        _attachedCounts[leader] = _attachedCounts.GetValueOrDefault(leader) + delta;
        if (_attachedCounts[leader] == 0)
        {
            _attachedCounts.Remove(leader);
        }
    }

    private void ReleaseWaiting()
    {
        foreach (var (leader, opened) in _waiting)
        {
            if (HasAllSubscribers(leader))
            {
                opened.SetResult();
            }

            if (opened.Task.IsCompleted || leader.Retired.IsCancellationRequested)
            {
                _waiting.Remove(leader);
            }
        }
    }

    // A subscriber that stayed connected could not tell that it has missed messages.
    private void DisconnectAbsent(Upstream leader)
    {
        List<ConnectionContext> absent;
        lock (_lock)
        {
            absent = [.. _subscribers.Where(pair => pair.Value != leader).Select(pair => pair.Key)];
        }

        foreach (var subscriber in absent)
        {
            subscriber.Abort();
            Remove(subscriber);
        }
    }
}
