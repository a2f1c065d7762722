namespace KvStore.Storage;

/// <summary>
/// Says which shard a store is, and which shard owns each <see cref="HashSlot"/>. It is a part of the
/// <see cref="DatabaseCatalog"/>, so a transaction that has checked a key against it fails validation if it changes.
/// </summary>
/// <remarks>A shard is the authority on its own slots. What the map says of the others is only a hint.</remarks>
/// <param name="id">A random ID, which all shards of a cluster have in common.</param>
/// <param name="self">The name of the shard that stores this map.</param>
/// <param name="ranges">In the order of their slots. <see cref="FindError"/> must find nothing in them.</param>
public sealed class SlotMap(string id, string self, SlotRange[] ranges)
{
    /// <summary>The random ID that all shards of a cluster have in common.</summary>
    public string Id => id;

    /// <summary>The name of the shard that stores this map.</summary>
    public string Self => self;

    /// <summary>The ranges in order, which together have each slot once.</summary>
    public IReadOnlyList<SlotRange> Ranges => ranges;

    /// <summary>Describes the first slots that have no owner or two; null if each slot has one.</summary>
    /// <param name="ranges">In the order of their first slots.</param>
    public static string? FindError(IEnumerable<SlotRange> ranges)
    {
        var previous = new SlotRange(-1, -1, Shard: "");
        foreach (var range in ranges.Append(new SlotRange(HashSlot.Count, HashSlot.Count, Shard: "")))
        {
            if (range.First > previous.Last + 1)
            {
                return $"no shard has {range with { First = previous.Last + 1, Last = range.First - 1 }}";
            }

            if (range.First <= previous.Last || range.Last < range.First)
            {
                var shared = range with { Last = Math.Min(range.Last, previous.Last) };
                return $"both {previous.Shard} and {range.Shard} have {shared}";
            }

            previous = range;
        }

        return null;
    }

    /// <summary>Returns the name of the shard that owns a slot, in O(log ranges).</summary>
    public string GetOwner(int slot)
    {
        var (low, high) = (0, ranges.Length - 1);
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (ranges[middle].Last < slot)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return ranges[low].Shard;
    }

    /// <summary>Returns whether a slot is this shard's.</summary>
    public bool Owns(int slot) => GetOwner(slot) == self;

    internal static SlotMap Decode(StoredSlotMap stored) => new(
        stored.Id,
        stored.Self,
        [.. stored.Ranges.Select(range => new SlotRange(range.First, range.Last, range.Shard, range.Epoch))]);

    internal StoredSlotMap Encode() => new()
    {
        Id = id,
        Self = self,
        Ranges =
        {
            ranges.Select(range => new StoredSlotRange
            {
                First = range.First,
                Last = range.Last,
                Shard = range.Shard,
                Epoch = range.Epoch,
            }),
        },
    };
}
