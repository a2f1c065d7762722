using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Converts between the numeric cursors of the scan commands and the name at which a scan resumes.</summary>
/// <remarks>
/// <para>
/// A name is a key, a hash field or a set member. Scans proceed in name order, but clients expect an integer cursor, so
/// the cursor consists of the next name's approximate rank and its hash. A cache of recent cursors translates it back.
/// </para>
/// <para>
/// After a cache miss, for example on another node, the name is found by hashing the names near that rank. If it has
/// been deleted or has moved too far, the scan starts over. That repeats elements, as Redis allows, but skips none.
/// </para>
/// <para>
/// The cursor also has a <i>level</i>, which rises whenever the scan starts over, or has passed twice as many names
/// as there ever were because new ones keep appearing ahead of it. Each level makes the pages larger, so every scan
/// ends. A scan that keeps missing the cache cannot count, and rises by chance instead.
/// </para>
/// </remarks>
internal static class ScanCursor
{
    // Some clients store the cursor in a double, which represents integers of up to 53 bits exactly.
    private const int LevelBits = 3;
    private const int RankBits = 18;
    private const int HashBits = 53 - LevelBits - RankBits;
    private const int MaxLevel = (1 << LevelBits) - 1;

    // The cursor holds the rank in this unit, which covers 67 million names.
    private const int RankUnit = 256;

    // How far the rank of a name can change, in either direction, before a search misses the name.
    private const int MaxRankDrift = 512;

    // The cache has two generations of this size. A cursor thus lasts for some 25,000 calls of other scans.
    private const int GenerationBytes = 4 << 20;
    private const int CachedCursorOverheadBytes = 128;

    // On average, a scan that has to search for every cursor rises after this many passes over the names.
    private const int PassesPerLevelWithoutCache = 50;

    private static readonly Lock Gate = new();
    private static Dictionary<(long Cursor, int TreeHash), Position> _recent = [];
    private static Dictionary<(long Cursor, int TreeHash), Position> _older = [];
    private static long _recentBytes;

    /// <summary>Parses a cursor argument.</summary>
    /// <exception cref="CommandException">The argument is not a non-negative integer.</exception>
    public static long Parse(Arguments request, int index) => request.GetInteger(index, "ERR invalid cursor", min: 0);

    /// <summary>Returns how many names a page examines: eight times as many with each level.</summary>
    public static long GetPageSize(int count, int level) =>
        level < MaxLevel ? (long)count << (3 * level) : int.MaxValue;

    /// <summary>Returns the cursor that resumes at a position. It is never 0.</summary>
    public static long Create(OrderedRows rows, Position next)
    {
        if (next.Rank > 2 * next.MaxSize)
        {
            next = next with { Rank = 0, Level = Raise(next.Level) };
        }

        var rankInUnits = Math.Min(next.Rank / RankUnit, (1 << RankBits) - 1);
        var cursor = Encode(next.Name.Span, ((long)next.Level << RankBits) | rankInUnits);
        if (next.Name.Length > Limits.MaxKeyBytes)
        {
            return cursor;
        }

        next = next with { Name = next.Name.ToArray() };
        lock (Gate)
        {
            if (_recentBytes > GenerationBytes)
            {
                (_older, _recent, _recentBytes) = (_recent, [], 0);
            }

            _recent[(cursor, rows.IdHash)] = next;
            _recentBytes += CachedCursorOverheadBytes + next.Name.Length;
        }

        return cursor;
    }

    /// <summary>Finds where a cursor resumes. An unknown cursor starts the scan over.</summary>
    /// <param name="range">The whole range of the scan.</param>
    /// <param name="size">The number of names that there are, or an upper bound.</param>
    /// <param name="count">The <c>COUNT</c> option.</param>
    public static Position Resolve(long cursor, OrderedRows rows, KeyRange range, long size, int count)
    {
        var level = (int)(cursor >> (RankBits + HashBits)) & MaxLevel;
        var start = new Position(range.Start, Rank: 0, level, size);
        if (cursor == 0)
        {
            return start;
        }

        if (FindCached((cursor, rows.IdHash)) is { } cached)
        {
            // The range depends on the pattern, which a client can change between two calls.
            var isInRange = cached.Name.Span.SequenceCompareTo(range.Start.Span) >= 0;
            return isInRange ? cached with { MaxSize = Math.Max(cached.MaxSize, size) } : start;
        }

        var rankInUnits = (cursor >> HashBits) & ((1 << RankBits) - 1);
        var rank = Math.Max(0, (rankInUnits * RankUnit) - MaxRankDrift);
        foreach (var (name, _, _) in rows.ScanUncharged(range, skip: rank, limit: RankUnit + (2 * MaxRankDrift)))
        {
            if (Encode(name.Span, cursor >> HashBits) == cursor)
            {
                var rises = cursor % (PassesPerLevelWithoutCache * (1 + (size / GetPageSize(count, level)))) == 0;
                return new Position(name, rank, rises ? Raise(level) : level, size);
            }

            rank++;
        }

        return start with { Level = Raise(level) };
    }

    private static int Raise(int level) => Math.Min(level + 1, MaxLevel);

    private static Position? FindCached((long, int) key)
    {
        lock (Gate)
        {
            return _recent.TryGetValue(key, out var cached) || _older.TryGetValue(key, out cached) ? cached : null;
        }
    }

    private static long Encode(ReadOnlySpan<byte> name, long levelAndRank) =>
        Math.Max(1, (levelAndRank << HashBits) | (long)(XxHash3.HashToUInt64(name) >> (64 - HashBits)));

    /// <summary>Where a scan stands.</summary>
    /// <param name="Name">The next name, or a lower bound of it.</param>
    /// <param name="Rank">The number of names that the scan has passed at its level, an estimate of the rank.</param>
    /// <param name="MaxSize">The highest number of names that the scan has seen.</param>
    internal readonly record struct Position(ReadOnlyMemory<byte> Name, long Rank, int Level, long MaxSize);
}
