using System.Runtime.InteropServices;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// The blocking commands, such as <c>BLPOP</c>, that are waiting for one of their keys to receive a value. They are
/// retried in FIFO order when a key is written, and use no CPU until then.
/// </summary>
/// <remarks>Except for <see cref="Count"/>, members must be called on the replication loop.</remarks>
/// <param name="read">Reads a key at the log tail.</param>
internal sealed class BlockedCommands(Func<DatabaseKey, ReadResult> read, TimeProvider time)
{
    // The commands that are blocked on each key, ordered by their block sequence.
    private readonly Dictionary<DatabaseKey, SortedDictionary<long, PendingCommand>> _byKey = [];

    // The keys that were written. A write wakes only the commands that had blocked by then, up to LastSequence.
    // Otherwise a command that blocks again would be retried forever.
    private readonly Queue<(DatabaseKey Key, long LastSequence)> _readyKeys = new();

    // The blocked commands for which Retry has been called.
    private readonly HashSet<PendingCommand> _retried = [];

    private long _lastSequence;
    private int _count;

    /// <summary>The number of blocked commands. Thread-safe.</summary>
    public int Count => Volatile.Read(ref _count);

    /// <summary>Whether a write or a retry is waiting for <see cref="DequeueReady"/>.</summary>
    public bool HasReadyKeys => _readyKeys.Count > 0 || _retried.Count > 0;

    /// <summary>Blocks a command on its keys, behind all commands that are already blocked.</summary>
    public void Add(PendingCommand command)
    {
        _lastSequence++;
        command.OnBlocked(_lastSequence);
        foreach (var key in command.BlockingKeys!)
        {
            ref var blocked = ref CollectionsMarshal.GetValueRefOrAddDefault(_byKey, key, out _);
            blocked ??= [];
            blocked[command.BlockSequence] = command;
        }

        Volatile.Write(ref _count, _count + 1);
    }

    /// <summary>Unblocks a command.</summary>
    /// <returns>False if the command was not blocked.</returns>
    public bool Remove(PendingCommand command)
    {
        if (command.State != CommandState.Blocked)
        {
            return false;
        }

        foreach (var key in command.BlockingKeys!)
        {
            if (_byKey.TryGetValue(key, out var blocked) && blocked.Remove(command.BlockSequence) && blocked.Count == 0)
            {
                _byKey.Remove(key);
            }
        }

        _retried.Remove(command);
        command.OnUnblocked(time.GetTimestamp());
        Volatile.Write(ref _count, _count - 1);
        return true;
    }

    /// <summary>Unblocks all commands and returns them.</summary>
    public List<PendingCommand> RemoveAll()
    {
        var all = _byKey.Values.SelectMany(blocked => blocked.Values).Distinct().ToList();
        all.ForEach(command => Remove(command));
        return all;
    }

    /// <summary>Marks the keys of an entry that was just appended to the log as ready.</summary>
    /// <param name="catalog">The catalog at the log tail.</param>
    public void SignalKeys(Entry entry, DatabaseCatalog catalog)
    {
        if (_count == 0)
        {
            return;
        }

        if (entry.SlotChange == SlotChange.Owner)
        {
            RetryMoved(catalog.Slots!);
        }

        if (entry.AffectsUnlistedKeys)
        {
            foreach (var key in _byKey.Keys)
            {
                _readyKeys.Enqueue((key, _lastSequence));
            }

            return;
        }

        for (var i = 0; i < entry.KeyCount; i++)
        {
            if (catalog.Resolve(entry.GetWrittenKey(i)) is { } key && _byKey.ContainsKey(key))
            {
                _readyKeys.Enqueue((key, _lastSequence));
            }
        }
    }

    /// <summary>Makes a command ready although none of its keys was written, unless it is not blocked.</summary>
    public void Retry(PendingCommand command)
    {
        if (command.State == CommandState.Blocked)
        {
            _retried.Add(command);
        }
    }

    /// <summary>
    /// Unblocks and returns the next command that a ready key or a retry might satisfy; null if there is none. If the
    /// command still finds nothing, the caller blocks it again with <see cref="Add"/>.
    /// </summary>
    public PendingCommand? DequeueReady()
    {
        while (_readyKeys.TryPeek(out var ready))
        {
            var command = FindOldestMatch(ready.Key);
            if (command is not null && command.BlockSequence <= ready.LastSequence)
            {
                Remove(command);
                return command;
            }

            _readyKeys.Dequeue();
        }

        if (_retried.Count == 0)
        {
            return null;
        }

        var retried = _retried.First();
        Remove(retried);
        retried.DiscardExecution(); // Its keys are unchanged, so the last execution could pass validation.
        return retried;
    }

    // When they run again, they are redirected.
    private void RetryMoved(SlotMap slots) => _retried.UnionWith(
        _byKey.Where(pair => !slots.Owns(HashSlot.Of(pair.Key.Key.Span))).SelectMany(pair => pair.Value.Values));

    // Finds the longest-blocked command that accepts the key's data type. A canceled one is about to be removed.
    private PendingCommand? FindOldestMatch(DatabaseKey key)
    {
        if (!_byKey.TryGetValue(key, out var blocked))
        {
            return null;
        }

        var type = read(key) is { Value: not null } current ? current.Kind : null;
        foreach (var command in blocked.Values)
        {
            if (!command.IsBlockingCanceled && (command.BlockingType is null || command.BlockingType == type))
            {
                return command;
            }
        }

        return null;
    }
}
