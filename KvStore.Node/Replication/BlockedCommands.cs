using System.Runtime.InteropServices;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The commands that have found nothing, and wait until one of their keys gets a value: who came first decides anew
/// first. They cost nothing meanwhile. Of the loop alone.
/// </summary>
/// <param name="read">The newest value of a key.</param>
internal sealed class BlockedCommands(Func<ByteString, ReadResult> read, TimeProvider time)
{
    private readonly Dictionary<ByteString, SortedDictionary<long, PendingCommand>> _byKey = new(KeyComparer.Instance);
    private readonly Queue<(ByteString Key, long LastTicket)> _changed = new();
    private long _lastTicket;
    private int _count;

    /// <summary>How many wait; any thread.</summary>
    public int Count => Volatile.Read(ref _count);

    /// <summary>Whether <see cref="DequeueReady"/> may have somebody.</summary>
    public bool HasReadyKeys => _changed.Count > 0;

    public void Add(PendingCommand command)
    {
        (command.BlockSequence, command.ExecutionCount) = (++_lastTicket, 0);
        foreach (var key in command.BlockingKeys!)
        {
            (CollectionsMarshal.GetValueRefOrAddDefault(_byKey, key, out _) ??= [])[command.BlockSequence] = command;
        }

        Volatile.Write(ref _count, _count + 1);
    }

    /// <summary>Has a command wait no longer.</summary>
    /// <returns>False when it did not.</returns>
    public bool Remove(PendingCommand command)
    {
        if (command.BlockSequence == 0)
        {
            return false;
        }

        foreach (var key in command.BlockingKeys!)
        {
            if (_byKey.TryGetValue(key, out var waiting) && waiting.Remove(command.BlockSequence) && waiting.Count == 0)
            {
                _byKey.Remove(key);
            }
        }

        // What it waited for others is none of this node's latency.
        (command.BlockSequence, command.ArrivedAt) = (0, time.GetTimestamp());
        Volatile.Write(ref _count, _count - 1);
        return true;
    }

    /// <summary>Has all of them wait no longer.</summary>
    public List<PendingCommand> RemoveAll()
    {
        var all = _byKey.Values.SelectMany(waiting => waiting.Values).Distinct().ToList();
        all.ForEach(command => Remove(command));
        return all;
    }

    /// <summary>Writes stand in the log.</summary>
    public void SignalKeys(IEnumerable<Entry> writes)
    {
        foreach (var write in _count == 0 ? [] : writes)
        {
            if (_byKey.ContainsKey(write.Key))
            {
                _changed.Enqueue((write.Key, _lastTicket));
            }
        }
    }

    /// <summary>
    /// Takes the next one that may find something now. If it does not, it comes back, and has the last place.
    /// </summary>
    public PendingCommand? DequeueReady()
    {
        while (_changed.TryPeek(out var changed))
        {
            if (_byKey.TryGetValue(changed.Key, out var waiting) && read(changed.Key) is var found
                && waiting.Values.FirstOrDefault(
                    command =>
                        command.BlockingType is not { } kind
                        || (found.Value is not null && found.Type == kind)) is { } next
                && next.BlockSequence <= changed.LastTicket)
            {
                Remove(next);
                return next;
            }

            _changed.Dequeue();
        }

        return null;
    }
}
