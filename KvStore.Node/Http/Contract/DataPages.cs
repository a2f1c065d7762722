using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Reads a page of a value of any type. A page has a bounded size, however large the value is.</summary>
internal static class DataPages
{
    /// <summary>The most keys or elements on a page.</summary>
    public const int MaxCount = 50;

    private const int MaxElementBytes = 16 << 10;

    // An element is read whole before it is truncated, so a page of large ones ends early.
    private const int MaxReadBytes = 4 << 20;

    /// <summary>Reads the elements of an existing key.</summary>
    /// <param name="cursor">A string's offset, a rank, or a stream ID as one number; 0 for the start.</param>
    /// <returns>The elements, and the cursor of the next page or null.</returns>
    public static (List<ValueElement> Elements, UInt128? Next) Read(
        Transaction txn, byte[] key, ReadResult row, UInt128 cursor, int limit)
    {
        return row.Kind switch
        {
            StringKind => ReadString(StoredString.Open(txn, key, row)),
            JsonKind => ReadWindow((int)row.Kind.GetLength(txn, key, row), RedisJson.Find(txn, key)!.Read, cursor),
            StreamKind => ReadStream(RedisStream.Find(txn, key)!),
            ListKind => ReadByRank((stored, rank) => CreateElement(Encode($"{rank}"), new RedisList(stored).Get(rank))),
            HashKind => ReadByRank((stored, rank) => new RedisHash(stored).GetAt(rank, withValue: true) is { } field
                ? CreateElement(field.Key, field.Value)
                : null), // The field has expired.
            SetKind => ReadByRank((stored, rank) =>
                new RedisSet(stored).GetAt(rank) is { } member ? CreateElement(member, default) : null),
            SortedSetKind => ReadByRank((stored, rank) => new RedisSortedSet(stored).GetAt(rank) is { } scored
                ? CreateElement(scored.Member, Encode(Score.Format(scored.Score)))
                : null),
        };

        (List<ValueElement>, UInt128?) ReadString(StoredString text) => ReadWindow(text.Length, text.Read, cursor);

        (List<ValueElement>, UInt128?) ReadStream(RedisStream stream) =>
            TakePage(ScanStream(stream, cursor), stream.LastId.Value, limit);

        (List<ValueElement>, UInt128?) ReadByRank(Func<StoredCollection, long, ValueElement?> getAt)
        {
            var stored = StoredCollection.Open(txn, key, row);
            return TakePage(ScanByRank(stored, getAt, long.CreateSaturating(cursor)), (UInt128)stored.Count - 1, limit);
        }
    }

    private static (List<ValueElement>, UInt128?) ReadWindow(
        int length, Func<int, int, ReadOnlyMemory<byte>> read, UInt128 cursor)
    {
        var offset = Math.Min(int.CreateSaturating(cursor), length);

        // One byte more makes the element cut the window off, between two characters.
        var window = CreateElement(Encode($"{offset}"), read(offset, Math.Min(MaxElementBytes + 1, length - offset)));
        var end = offset + window.ValueBase64.Length;
        return ([window with { ValueBytes = length }], end < length ? (UInt128)end : null);
    }

    private static (List<ValueElement>, UInt128?) TakePage(
        IEnumerable<(UInt128, ValueElement)> remaining, UInt128 lastPosition, int limit)
    {
        var elements = new List<ValueElement>();
        var readBytes = 0L;
        foreach (var (position, element) in remaining)
        {
            if (elements.Count == limit)
            {
                return (elements, position);
            }

            elements.Add(element);
            readBytes += element.NameBytes + element.ValueBytes;
            if (readBytes > MaxReadBytes)
            {
                return (elements, position == lastPosition ? null : position + 1);
            }
        }

        return (elements, null);
    }

    private static IEnumerable<(UInt128, ValueElement)> ScanByRank(
        StoredCollection stored, Func<StoredCollection, long, ValueElement?> getAt, long from)
    {
        for (var rank = from; rank < stored.Count; rank++)
        {
            if (getAt(stored, rank) is { } element)
            {
                yield return ((UInt128)rank, element);
            }
        }
    }

    private static IEnumerable<(UInt128, ValueElement)> ScanStream(RedisStream stream, UInt128 from)
    {
        foreach (var (id, entry) in stream.Entries(new StreamId(from)))
        {
            var lines = new ArrayBufferWriter<byte>();
            var length = 0;
            foreach (var (index, item) in entry.FieldsAndValues.Index())
            {
                var separator = index == 0 ? ""u8 : index % 2 == 0 ? "\n"u8 : ": "u8;
                length += separator.Length + item.Length;
                if (lines.WrittenCount <= MaxElementBytes)
                {
                    lines.Write(separator);
                    lines.Write(item.Memory.Span[..Math.Min(item.Length, MaxElementBytes + 1)]);
                }
            }

            var element = CreateElement(Encode($"{id}"), lines.WrittenMemory) with { ValueBytes = length };
            yield return (id.Value, element);
        }
    }

    private static ValueElement CreateElement(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value) =>
        new(Truncate(name), Truncate(value), name.Length, value.Length);

    private static byte[] Truncate(ReadOnlyMemory<byte> bytes) =>
        Utf8Prefix.Take(bytes.Span, MaxElementBytes).ToArray();

    private static byte[] Encode(string text) => Encoding.UTF8.GetBytes(text);
}
