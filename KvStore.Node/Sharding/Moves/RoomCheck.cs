using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Decides whether offered slots fit the target's size limits and its quota.</summary>
/// <remarks>
/// A cache is always full, and cannot evict a key before it owns its slot. So one move may displace half of what the
/// target can evict, which leaves the rest for its clients' writes. More slots have to come in several moves.
/// </remarks>
internal static class RoomCheck
{
    /// <summary>Returns the share of the size of a shard's keys that compression saves, from 0 to 1.</summary>
    public static double GetCompressionSavings(Replica replica)
    {
        var totals = replica.Store.State.GetTotals([.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount)]);
        var usedBytes = replica.Quota.Status.UsedBytes;
        return usedBytes > 0 && usedBytes < totals.SizeBytes ? 1 - ((double)usedBytes / totals.SizeBytes) : 0;
    }

    /// <summary>Returns the refusal of an offer; null if its slots fit. Call it on the loop.</summary>
    public static ShardResponse? FindShortage(Replica replica, SlotMove move, ShardRequest offer)
    {
        var state = replica.Store.State;
        var refusals = new List<ShardResponse?>();
        var allKeptBytes = 0L;
        var allEvictableBytes = 0L;
        foreach (var group in state.LogTail.Eviction.Groups)
        {
            var limit = new SizeLimit(group, state);
            var bytes = group.Databases.Sum(offer.DatabaseBytes.ElementAtOrDefault);
            var keptBytes = group.Policy == EvictionPolicy.NoEviction ? bytes
                : group.Policy.IsVolatile ? bytes - group.Databases.Sum(offer.VolatileBytes.ElementAtOrDefault)
                : 0;
            allKeptBytes += keptBytes;
            allEvictableBytes += limit.EvictableBytes;
            if (group.MaxBytes > 0)
            {
                var remedy = $"Raise {new EvictionParameter(group.OwnDatabase, IsPolicy: false).Name}";
                var freeBytes = group.MaxBytes - limit.SizeBytes;
                refusals.Add(Check(move, bytes, keptBytes, freeBytes, limit.EvictableBytes, remedy));
            }
        }

        if (replica.Raft.Role == Role.Leader)
        {
            // The quota counts compressed bytes.
            refusals.Add(Check(
                move,
                offer.DatabaseBytes.Sum() * (1 - offer.CompressionSavings),
                allKeptBytes * (1 - offer.CompressionSavings),
                replica.Quota.GetHeadroomBytes() - replica.Quota.ClientReserveBytes,
                allEvictableBytes * (1 - GetCompressionSavings(replica)),
                "Raise QUOTA_MB or enlarge the volumes"));
        }

        return refusals.OfType<ShardResponse>().MinBy(refusal => refusal.FitsInParts);
    }

    /// <param name="bytes">The size of the offered keys.</param>
    /// <param name="keptBytes">The size of those among them that may not be evicted.</param>
    /// <param name="freeBytes">Negative if the target is above its limit.</param>
    /// <param name="evictableBytes">The size of the target's own keys that may be evicted.</param>
    private static ShardResponse? Check(
        SlotMove move, double bytes, double keptBytes, double freeBytes, double evictableBytes, string remedy)
    {
        var capacityBytes = Math.Max(0, freeBytes + evictableBytes);
        var isDivisible = move.Slots.Count > 1 && keptBytes <= capacityBytes;
        var roomBytes = capacityBytes - (isDivisible ? Math.Min(evictableBytes, capacityBytes) / 2 : 0);
        if (bytes <= roomBytes)
        {
            return null;
        }

        return new ShardResponse
        {
            Status = ShardResponse.Types.Outcome.NoRoom,
            Reason = $"{move.Target} has no room: the slots have {bytes:0} bytes, and {roomBytes:0} fit. "
                + $"{remedy} on {move.Target}, and run the command again.",
            FitsInParts = isDivisible && capacityBytes > 0,
        };
    }
}
