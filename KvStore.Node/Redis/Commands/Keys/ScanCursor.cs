using System.IO.Hashing;
using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>Converts between the numeric cursors of the scan commands and the name at which a scan resumes.</summary>
/// <remarks>
/// A name is a key, a hash field or a set member. Scans proceed in name order, but clients expect an integer cursor, so
/// the cursor is a hash of the next name. A direct-mapped cache translates it back. After a cache miss, for example on
/// another node, the name is found by hashing every candidate.
/// </remarks>
internal static class ScanCursor
{
    private const string InvalidCursor = "ERR invalid cursor";

    // Some clients store the cursor in a double, which represents integers of up to 53 bits exactly.
    private const int CursorBits = 53;

    private static readonly byte[]?[] NameCache = new byte[]?[1 << 14];

    /// <summary>Parses a cursor argument.</summary>
    /// <exception cref="CommandException">The argument is not a non-negative integer.</exception>
    public static long Parse(Arguments request, int index) => request.GetInteger(index, InvalidCursor, min: 0);

    /// <summary>Returns the cursor that resumes at a name. An empty name gives 0, which completes the scan.</summary>
    public static long Create(ReadOnlyMemory<byte> nextName)
    {
        var cursor = nextName.IsEmpty ? 0 : Hash(nextName.Span);
        NameCache[cursor % NameCache.Length] = nextName.ToArray();
        return cursor;
    }

    /// <summary>Returns the name at which a cursor resumes, or an empty name for cursor 0.</summary>
    /// <param name="candidates">All names in the scanned range. They are enumerated only after a cache miss.</param>
    /// <exception cref="CommandException">No name has this cursor.</exception>
    public static ReadOnlyMemory<byte> Resolve(long cursor, IEnumerable<ReadOnlyMemory<byte>> candidates)
    {
        if (cursor == 0)
        {
            return ReadOnlyMemory<byte>.Empty;
        }

        var name = NameCache[cursor % NameCache.Length] is { } cached && Hash(cached) == cursor
            ? cached
            : candidates.FirstOrDefault(candidate => Hash(candidate.Span) == cursor);
        CommandException.ThrowIf(name.IsEmpty, InvalidCursor);
        return name;
    }

    // Setting the lowest bit keeps the hash distinct from cursor 0.
    private static long Hash(ReadOnlySpan<byte> name) => (long)(XxHash3.HashToUInt64(name) >> (64 - CursorBits)) | 1;
}
