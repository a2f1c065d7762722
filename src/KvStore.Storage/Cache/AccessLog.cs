namespace KvStore.Storage;

/// <summary>
/// The keys that linearizable reads have used on a follower, until they are reported to the leader. It would otherwise
/// evict the very keys that clients read most. Thread-safe.
/// </summary>
public sealed class AccessLog
{
    private const int MaxCount = 1 << 15; // Further uses are dropped, so that a report has at most 256 KiB.

    // A bit of the hash that the AccessTable ignores. Here it marks a key under an LFU policy.
    private const ulong LfuBit = 1UL << 40;

    private readonly Lock _gate = new();
    private List<ulong>? _uses;

    /// <summary>Whether there is nothing to report.</summary>
    public bool IsEmpty => Volatile.Read(ref _uses) is null;

    /// <summary>Removes and returns the uses, for <see cref="StateMachine.RecordAccesses"/> on the leader.</summary>
    public IReadOnlyList<ulong> Drain()
    {
        lock (_gate)
        {
            IReadOnlyList<ulong>? uses = _uses;
            _uses = null;
            return uses ?? [];
        }
    }

    internal static bool IsLfu(ulong use) => (use & LfuBit) != 0;

    /// <param name="hash">The key's <see cref="KeyComparer.HashLong"/>.</param>
    internal void Add(ulong hash, bool isLfu)
    {
        lock (_gate)
        {
            _uses ??= [];
            if (_uses.Count < MaxCount)
            {
                _uses.Add(isLfu ? hash | LfuBit : hash & ~LfuBit);
            }
        }
    }
}
