using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>Converts between the numeric cursors of the scan commands and the name at which a scan resumes.</summary>
/// <remarks>
/// <para>
/// A name is a key, a hash field or a set member. Scans proceed in name order, but clients expect an integer cursor, so
/// the cursor consists of the next name's approximate rank and its hash. A direct-mapped cache translates it back.
/// </para>
/// <para>
/// After a cache miss, for example on another node, the name is found by hashing the names near that rank. If it has
/// been deleted or has moved too far, the scan starts over. That repeats elements, as Redis allows, but skips none.
/// </para>
/// </remarks>
internal static class ScanCursor
{
    // Some clients store the cursor in a double, which represents integers of up to 53 bits exactly.
    private const int RankBits = 20;
    private const int HashBits = 53 - RankBits;

    // The cursor holds the rank in this unit, which covers 268 million names.
    private const int RankUnit = 256;

    // How far the rank of a name can change, in either direction, before a search misses the name.
    private const int MaxRankDrift = 512;

    // Bounds the memory of the cache. The cursor of a longer name is always resolved by its rank.
    private const int MaxCachedNameBytes = 4 << 10;

    private static readonly CachedCursor?[] Cache = new CachedCursor?[1 << 14];

    /// <summary>Parses a cursor argument.</summary>
    /// <exception cref="CommandException">The argument is not a non-negative integer.</exception>
    public static long Parse(Arguments request, int index) => request.GetInteger(index, "ERR invalid cursor", min: 0);

    /// <summary>Returns the cursor that resumes at a name. It is never 0.</summary>
    /// <param name="rank">An estimate of the number of names before this one in the scanned range.</param>
    public static long Create(OrderedRows rows, ReadOnlyMemory<byte> name, long rank)
    {
        var cursor = Encode(name.Span, Math.Min(rank / RankUnit, (1 << RankBits) - 1));
        if (name.Length <= MaxCachedNameBytes)
        {
            Cache[cursor % Cache.Length] = new CachedCursor(cursor, rows.IdHash, name.ToArray(), rank);
        }

        return cursor;
    }

    /// <summary>Finds where a cursor resumes. An unknown cursor starts the scan over.</summary>
    /// <param name="range">The whole range of the scan.</param>
    /// <returns>The rest of the range, and an estimate of the rank at which it starts.</returns>
    public static (KeyRange Remaining, long Rank) Resolve(long cursor, OrderedRows rows, KeyRange range)
    {
        if (cursor == 0)
        {
            return (range, 0);
        }

        if (Cache[cursor % Cache.Length] is { } cached && cached.Cursor == cursor && cached.TreeHash == rows.IdHash)
        {
            // The range depends on the pattern, which a client can change between two calls.
            var isInRange = cached.Name.AsSpan().SequenceCompareTo(range.Start.Span) >= 0;
            return isInRange ? (range with { Start = cached.Name }, cached.Rank) : (range, 0);
        }

        var rankInUnits = cursor >> HashBits;
        var rank = Math.Max(0, (rankInUnits * RankUnit) - MaxRankDrift);
        foreach (var name in rows.ScanKeys(range, skip: rank, limit: RankUnit + (2 * MaxRankDrift)))
        {
            if (Encode(name.Span, rankInUnits) == cursor)
            {
                return (range with { Start = name }, rank);
            }

            rank++;
        }

        return (range, 0);
    }

    private static long Encode(ReadOnlySpan<byte> name, long rankInUnits) =>
        Math.Max(1, (rankInUnits << HashBits) | (long)(XxHash3.HashToUInt64(name) >> (64 - HashBits)));

    /// <param name="TreeHash">Tells apart equal cursors of different collections.</param>
    private sealed record CachedCursor(long Cursor, int TreeHash, byte[] Name, long Rank);
}
