using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>An element of a list, a member, or a field; a string is one element.</summary>
/// <param name="Value">Of a field.</param>
/// <param name="Score">Of a member of a sorted set.</param>
/// <param name="ExpiresAtMs">When a field ends, in milliseconds since 1970; 0 for never.</param>
internal readonly record struct RdbElement(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value = default, double Score = 0, long ExpiresAtMs = 0);

/// <summary>What a key holds, as Redis and Valkey write it.</summary>
/// <param name="Elements">Those of all but a stream.</param>
/// <param name="Stream">Null for all else.</param>
internal sealed record RdbValue(DataType Type, List<RdbElement> Elements, RdbStream? Stream = null)
{
    private const int ContainerOfOne = 1;

    /// <summary>Reads a value in any of the forms that there were since Redis 2.4.</summary>
    /// <param name="type">The number of the form.</param>
    /// <exception cref="UnsupportedRdbTypeException">The store has no such values; it was read to its end.</exception>
    /// <exception cref="RdbException">It is damaged, too large, or of a later form.</exception>
    public static RdbValue Read(byte type, RdbReader input) => type switch
    {
        0 => new(DataType.String, [new(input.ReadString())]),
        1 => List(input.ReadStrings(input.ReadLength())),
        10 => List(CompactEncodings.ReadZipList(input)),
        14 => List(Repeat(input, CompactEncodings.ReadZipList)),
        18 => List(Repeat(input, ReadNode)),
        2 => Set(input.ReadStrings(input.ReadLength())),
        11 => Set(CompactEncodings.ReadIntSet(input)),
        20 => Set(CompactEncodings.ReadListPack(input)),
        4 => Hash(Repeat(input, static input => input.ReadStrings(2))),
        9 => Hash(CompactEncodings.ReadZipMap(input)),
        13 => Hash(CompactEncodings.ReadZipList(input)),
        16 => Hash(CompactEncodings.ReadListPack(input)),
        22 => Of(DataType.Hash, Repeat(input, ReadFieldOfValkey)),
        24 => Of(DataType.Hash, ReadFields(input)),
        25 => Of(DataType.Hash, ReadPackedFields(input)),
        3 => Of(
            DataType.SortedSet, Repeat(input, static input => One(new(input.ReadString(), Score: ReadScore(input))))),
        5 => Of(
            DataType.SortedSet, Repeat(input, static input => One(new(input.ReadString(), Score: input.ReadDouble())))),
        12 => SortedSet(CompactEncodings.ReadZipList(input)),
        17 => SortedSet(CompactEncodings.ReadListPack(input)),
        15 => Of(RdbStream.Read(input, version: 1)),
        19 => Of(RdbStream.Read(input, version: 2)),
        21 => Of(RdbStream.Read(input, version: 3)),
        26 => Of(RdbStream.Read(input, version: 4)),
        27 => Of(RdbStream.Read(input, version: 5)),
        7 => throw new UnsupportedRdbTypeException($"values of the module {RdbModule.Skip(input)}"),
        28 => throw SkipArray(input),
        _ => throw new RdbException($"The store does not know values of the type {type}"),
    };

    private static RdbValue List(IEnumerable<ReadOnlyMemory<byte>> values) =>
        Of(DataType.List, values.Select(value => new RdbElement(value)));

    private static RdbValue Set(IEnumerable<ReadOnlyMemory<byte>> members) =>
        Of(DataType.Set, members.Select(member => new RdbElement(member)));

    private static RdbValue Hash(IEnumerable<ReadOnlyMemory<byte>> parts) =>
        Of(DataType.Hash, Groups(parts, 2).Select(field => new RdbElement(field[0], field[1])));

    private static RdbValue SortedSet(IEnumerable<ReadOnlyMemory<byte>> parts) =>
        Of(DataType.SortedSet, Groups(parts, 2).Select(member =>
            Score.TryParse(member[1].Span, out var score)
                ? new RdbElement(member[0], Score: score)
                : throw new RdbException()));

    private static RdbValue Of(DataType kind, IEnumerable<RdbElement> elements)
    {
        var all = elements.ToList();
        RdbException.ThrowIf(all.Count == 0 || all.Exists(element => double.IsNaN(element.Score)));
        RdbException.ThrowIf(kind != DataType.List && all.Count > 1
            && all
                .Select(element => UnsafeByteOperations.UnsafeWrap(element.Name))
                .Distinct(KeyComparer.Instance)
                .Count() < all.Count);
        return new RdbValue(kind, all);
    }

    private static RdbValue Of(RdbStream stream) => new(DataType.Stream, [], stream);

    private static IEnumerable<RdbElement> One(RdbElement element) => [element];

    private static IEnumerable<ReadOnlyMemory<byte>[]> Groups(IEnumerable<ReadOnlyMemory<byte>> parts, int size)
    {
        foreach (var group in parts.Chunk(size))
        {
            RdbException.ThrowIf(group.Length < size);
            yield return group;
        }
    }

    // As many as a number before them says.
    private static IEnumerable<T> Repeat<T>(RdbReader input, Func<RdbReader, IEnumerable<T>> read)
    {
        for (var count = input.ReadLength(); count > 0; count--)
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            foreach (var part in read(input))
            {
                yield return part;
            }
        }
    }

    // A long element stands alone, and others in packs.
    private static IEnumerable<ReadOnlyMemory<byte>> ReadNode(RdbReader input) =>
        input.ReadLength() == ContainerOfOne ? [input.ReadString()] : CompactEncodings.ReadListPack(input);

    private static IEnumerable<RdbElement> ReadFieldOfValkey(RdbReader input) =>
        One(new(input.ReadString(), input.ReadString(), ExpiresAtMs: Math.Max(0, input.ReadInteger(sizeof(long)))));

    // The earliest end stands first, and then how much later each field ends, and 1.
    private static IEnumerable<RdbElement> ReadFields(RdbReader input)
    {
        var firstMs = input.ReadInteger(sizeof(long));
        return Repeat(input, input =>
        {
            var laterMs = (long)input.ReadLength();
            return One(
                new(input.ReadString(), input.ReadString(), ExpiresAtMs: laterMs == 0 ? 0 : firstMs + laterMs - 1));
        });
    }

    private static IEnumerable<RdbElement> ReadPackedFields(RdbReader input)
    {
        input.ReadInteger(sizeof(long)); // The earliest end.
        return Groups(CompactEncodings.ReadListPack(input), 3).Select(field =>
            long.TryParse(field[2].Span, CultureInfo.InvariantCulture, out var expiresAtMs)
                ? new RdbElement(field[0], field[1], ExpiresAtMs: expiresAtMs) : throw new RdbException());
    }

    private static double ReadScore(RdbReader input) => input.ReadByte() switch
    {
        253 => double.NaN,
        254 => double.PositiveInfinity,
        255 => double.NegativeInfinity,
        var length => Score.TryParse(input.Read(length).Span, out var score) ? score : throw new RdbException(),
    };

    private static UnsupportedRdbTypeException SkipArray(RdbReader input)
    {
        var count = input.ReadLength();
        if (input.ReadLength() > 0)
        {
            input.ReadLength(); // Where the next one goes.
        }

        for (; count > 0; count--)
        {
            input.ReadLength();
            _ = input.ReadLength() is 1 or 2 ? input.Read(sizeof(long)) : input.ReadString();
        }

        return new UnsupportedRdbTypeException("arrays");
    }
}
