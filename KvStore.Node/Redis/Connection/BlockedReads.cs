using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Wakes the clients that wait in <c>XREAD BLOCK</c> on a follower, when a write to one of their keys becomes visible.
/// Such reads consume nothing, so unlike the leader's blocked commands they need no order. Thread-safe.
/// </summary>
internal sealed class BlockedReads
{
    private readonly StateMachine _state;
    private readonly Lock _gate = new();
    private readonly Dictionary<DatabaseKey, HashSet<TaskCompletionSource>> _byKey = [];
    private int _count;

    public BlockedReads(StateMachine state)
    {
        _state = state;
        state.Observe(OnVisible, isNeeded: () => Count > 0);
    }

    public int Count => Volatile.Read(ref _count);

    /// <summary>Completes a task when a key may have changed. Call it before the keys are read.</summary>
    /// <param name="woken">Its continuations must be asynchronous.</param>
    public void Add(DatabaseKey[] keys, TaskCompletionSource woken)
    {
        lock (_gate)
        {
            Interlocked.Increment(ref _count);
            foreach (var key in keys)
            {
                _byKey.TryAdd(key, []);
                _byKey[key].Add(woken);
            }
        }
    }

    public void Remove(DatabaseKey[] keys, TaskCompletionSource woken)
    {
        lock (_gate)
        {
            Interlocked.Decrement(ref _count);
            foreach (var key in keys)
            {
                if (_byKey.TryGetValue(key, out var waiting) && waiting.Remove(woken) && waiting.Count == 0)
                {
                    _byKey.Remove(key);
                }
            }
        }
    }

    private static void Wake(IEnumerable<TaskCompletionSource> waiting)
    {
        foreach (var woken in waiting)
        {
            woken.TrySetResult();
        }
    }

    private void OnVisible(Entry? entry)
    {
        if (Count == 0)
        {
            return;
        }

        lock (_gate)
        {
            if (entry is null or { AffectsUnlistedKeys: true } or { SlotChange: SlotChange.Owner })
            {
                Wake(_byKey.Values.SelectMany(static waiting => waiting));
                return;
            }

            var catalog = _state.LogTail.Catalog;
            for (var i = 0; i < entry.KeyCount; i++)
            {
                if (catalog.Resolve(entry.GetWrittenKey(i)) is { } key && _byKey.TryGetValue(key, out var waiting))
                {
                    Wake(waiting);
                }
            }
        }
    }
}
