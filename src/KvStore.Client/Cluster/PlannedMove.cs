namespace KvStore.Client;

/// <summary>One step toward shards with equally many slots.</summary>
/// <param name="Source">The name of the shard that gives slots up.</param>
/// <param name="Target">The name of the shard that gets them.</param>
/// <param name="Slots">Ranges such as <c>0-5460</c>, separated by spaces.</param>
/// <param name="SlotCount">The number of those slots.</param>
/// <param name="Keys">The number of their keys, if all slots of the source are alike.</param>
/// <param name="Bytes">The size of those keys.</param>
public sealed record PlannedMove(string Source, string Target, string Slots, int SlotCount, long Keys, long Bytes)
{
    /// <summary>Plans the moves after which some shards share all slots evenly. They move as few as possible.</summary>
    /// <param name="shards">All shards that have slots. Each is believed only about its own.</param>
    /// <param name="remaining">The names of the shards that have slots afterwards; at least one.</param>
    public static List<PlannedMove> Plan(IReadOnlyList<ShardInfo> shards, IReadOnlyList<string> remaining)
    {
        var owned = shards.ToDictionary(shard => shard.Name, ListSlots);
        var (share, remainder) = Math.DivRem(owned.Values.Sum(slots => slots.Count), remaining.Count);

        // The same shards get the odd slots when the rest is planned again after each move.
        var wanted = remaining.OrderByDescending(name => Count(name) > share).Index()
            .ToDictionary(shard => shard.Item, shard => share + (shard.Index < remainder ? 1 : 0));
        var missing = remaining.ToDictionary(name => name, name => wanted[name] - Count(name));
        var plan = new List<PlannedMove>();
        foreach (var source in shards)
        {
            var surplus = owned[source.Name].Skip(wanted.GetValueOrDefault(source.Name)).ToList();
            foreach (var target in remaining.Where(name => missing[name] > 0 && surplus.Count > 0))
            {
                var count = Math.Min(missing[target], surplus.Count);
                var fraction = (double)count / Count(source.Name);
                var (keys, bytes) = ((long)(fraction * source.Keys), (long)(fraction * source.Bytes));
                plan.Add(new PlannedMove(source.Name, target, Format(surplus[..count]), count, keys, bytes));
                surplus = surplus[count..];
                missing[target] -= count;
            }
        }

        return plan;

        int Count(string name) => owned.GetValueOrDefault(name)?.Count ?? 0;
    }

    // Without a map, a shard reports the slots of its settings.
    internal static List<int> ListSlots(ShardInfo shard) =>
    [
        .. shard.Slots.Where(range => range.Shard == shard.Name && shard.MapId is not null)
            .SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1)),
    ];

    internal static int CountSlots(string ranges) => ranges.Split(' ', StringSplitOptions.RemoveEmptyEntries)
        .Select(range => Array.ConvertAll(range.Split('-'), slot => int.Parse(slot, CultureInfo.InvariantCulture)))
        .Sum(bounds => bounds[^1] - bounds[0] + 1);

    // Within a range, a slot and its position rise together.
    private static string Format(List<int> slots) => string.Join(
        ' ',
        slots.Index().GroupBy(slot => slot.Item - slot.Index, slot => slot.Item)
            .Select(range => range.Count() == 1 ? $"{range.First()}" : $"{range.First()}-{range.Last()}"));
}
