namespace KvStore.Storage;

/// <summary>Consecutive hash slots, and the shard that owns them.</summary>
/// <param name="Last">The last slot, inclusive.</param>
/// <param name="Epoch">Orders the claims to a slot: that with the higher epoch is the later one.</param>
public sealed record SlotRange(int First, int Last, string Shard, long Epoch = 1)
{
    /// <summary>The number of slots.</summary>
    public int Count => Last - First + 1;

    /// <summary>Parses the format of <see cref="ToString"/>; null if the text is no range of slots.</summary>
    public static SlotRange? TryParse(string text, string shard)
    {
        var bounds = Array.ConvertAll(
            text.Split('-', 2),
            bound => ushort.TryParse(bound, CultureInfo.InvariantCulture, out var slot) ? slot : -1);
        var isValid = bounds[0] >= 0 && bounds[0] <= bounds[^1] && bounds[^1] < HashSlot.Count;
        return isValid ? new SlotRange(bounds[0], bounds[^1], shard) : null;
    }

    /// <summary>Returns, in order, the first slot of each range and the slot that follows it.</summary>
    public static int[] GetBounds(IEnumerable<SlotRange> ranges) =>
        [.. ranges.SelectMany(range => new[] { range.First, range.Last + 1 }).Except([HashSlot.Count]).Order()];

    /// <summary>Formats the slots as <c>CLUSTER NODES</c> does: <c>0-5460</c>, or <c>7</c> for a single one.</summary>
    public override string ToString() => First == Last ? $"{First}" : $"{First}-{Last}";
}
