using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>The size of each slot of a move, so that one scan serves all offers. Not thread-safe.</summary>
internal sealed class SlotSizes(string moveId)
{
    private readonly Dictionary<(int Slot, int Database, bool HasExpiry), long> _bytes = [];

    public string MoveId => moveId;

    public void Add(ListedKey listed)
    {
        var group = (HashSlot.Of(listed.Key.Key.Span), listed.Key.Database, listed.HasExpiry);
        _bytes[group] = _bytes.GetValueOrDefault(group) + listed.Bytes;
    }

    /// <summary>Returns the size of some slots in each database.</summary>
    /// <param name="isVolatileOnly">Whether only the keys with a TTL count.</param>
    public long[] Sum(SlotSet slots, bool isVolatileOnly)
    {
        var sums = new long[DatabaseCatalog.DatabaseCount];
        foreach (var (group, bytes) in _bytes)
        {
            if (slots.Contains(group.Slot) && (group.HasExpiry || !isVolatileOnly))
            {
                sums[group.Database] += bytes;
            }
        }

        return sums;
    }
}
