namespace KvStore.Storage;

/// <summary>Plans what an operator has to accept, so that every slot has an owner again.</summary>
public static class LostSlots
{
    /// <summary>Divides the slots whose keys no shard has.</summary>
    /// <param name="maps">The maps of all shards that remain.</param>
    /// <param name="lost">The names of the members that do not.</param>
    /// <param name="heirs">The names of the shards that get slots: first those they had, then equally many.</param>
    /// <returns>The slots for each of the <paramref name="heirs"/>. A set can be empty.</returns>
    public static Dictionary<string, SlotSet> Divide(
        IReadOnlyList<SlotMap> maps, IReadOnlyCollection<string> lost, IReadOnlyList<string> heirs)
    {
        var unclaimed = new SlotClaims(maps.Select(map => lost.Aggregate(map, ShardIdentity.WithLost))).Unclaimed;
        var owners = new string?[HashSlot.Count];
        foreach (var (number, slot) in Enumerable.Range(0, HashSlot.Count).Where(unclaimed.Contains).Index())
        {
            var last = maps.MaxBy(map => map.Find(slot).Epoch)!.GetOwner(slot);
            owners[slot] = heirs.Contains(last) ? last : heirs[number * heirs.Count / unclaimed.Count];
        }

        return heirs.ToDictionary(heir => heir, heir => new SlotSet(slot => owners[slot] == heir));
    }

    /// <summary>Returns a restored shard that knows none of those that serve; null if there is none.</summary>
    /// <remarks>With any consent, it would begin a new generation, which stops the others for good.</remarks>
    /// <param name="maps">The maps of all shards that remain.</param>
    /// <param name="getListed">Returns the names in a shard's <c>SHARDS</c>.</param>
    public static string? FindUnaware(IReadOnlyList<SlotMap> maps, Func<string, IEnumerable<string>> getListed)
    {
        var serving = maps.Where(map => map.IsConfirmed).Select(map => map.Self).ToList();
        return maps.FirstOrDefault(map => serving is not []
            && map is { IsConfirmed: false, IsCopy: false }
            && !map.MemberNames.Concat(getListed(map.Self)).Intersect(serving).Any())?.Self;
    }
}
