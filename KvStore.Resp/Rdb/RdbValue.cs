using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>An element of a list, a member, or a field; a string is one element.</summary>
/// <param name="Value">Of a field.</param>
/// <param name="Score">Of a member of a sorted set.</param>
/// <param name="EndsAtMs">When a field ends, in milliseconds since 1970; 0 for never.</param>
internal readonly record struct RdbElement(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value = default, double Score = 0, long EndsAtMs = 0);

/// <summary>What a key holds, as Redis and Valkey write it.</summary>
/// <param name="Elements">Those of all but a stream.</param>
/// <param name="Stream">Null for all else.</param>
internal sealed record RdbValue(ValueKind Kind, List<RdbElement> Elements, RdbStream? Stream = null)
{
    private const int ContainerOfOne = 1;

    /// <summary>Reads a value in any of the forms that there were since Redis 2.4.</summary>
    /// <param name="type">The number of the form.</param>
    /// <exception cref="UnknownTypeException">The store has no such values; it was read to its end.</exception>
    /// <exception cref="RdbException">It is damaged, too large, or of a later form.</exception>
    public static RdbValue Read(byte type, RdbInput input) => type switch
    {
        0 => new(ValueKind.String, [new(input.ReadString())]),
        1 => List(input.ReadStrings(input.ReadLength())),
        10 => List(Packed.ReadZipList(input)),
        14 => List(Repeat(input, Packed.ReadZipList)),
        18 => List(Repeat(input, ReadNode)),
        2 => Set(input.ReadStrings(input.ReadLength())),
        11 => Set(Packed.ReadIntegers(input)),
        20 => Set(Packed.ReadListPack(input)),
        4 => Hash(Repeat(input, static input => input.ReadStrings(2))),
        9 => Hash(Packed.ReadZipMap(input)),
        13 => Hash(Packed.ReadZipList(input)),
        16 => Hash(Packed.ReadListPack(input)),
        22 => Of(ValueKind.Hash, Repeat(input, ReadFieldOfValkey)),
        24 => Of(ValueKind.Hash, ReadFields(input)),
        25 => Of(ValueKind.Hash, ReadPackedFields(input)),
        3 => Of(ValueKind.SortedSet, Repeat(input, static input => One(new(input.ReadString(), Score: ReadScore(input))))),
        5 => Of(ValueKind.SortedSet, Repeat(input, static input => One(new(input.ReadString(), Score: input.ReadDouble())))),
        12 => SortedSet(Packed.ReadZipList(input)),
        17 => SortedSet(Packed.ReadListPack(input)),
        15 => Of(RdbStream.Read(input, version: 1)),
        19 => Of(RdbStream.Read(input, version: 2)),
        21 => Of(RdbStream.Read(input, version: 3)),
        26 => Of(RdbStream.Read(input, version: 4)),
        27 => Of(RdbStream.Read(input, version: 5)),
        7 => throw new UnknownTypeException($"values of the module {RdbModule.Skip(input)}"),
        28 => throw SkipArray(input),
        _ => throw new RdbException($"The store does not know values of the type {type}"),
    };

    private static RdbValue List(IEnumerable<ReadOnlyMemory<byte>> values) =>
        Of(ValueKind.List, values.Select(value => new RdbElement(value)));

    private static RdbValue Set(IEnumerable<ReadOnlyMemory<byte>> members) =>
        Of(ValueKind.Set, members.Select(member => new RdbElement(member)));

    private static RdbValue Hash(IEnumerable<ReadOnlyMemory<byte>> parts) =>
        Of(ValueKind.Hash, Groups(parts, 2).Select(field => new RdbElement(field[0], field[1])));

    private static RdbValue SortedSet(IEnumerable<ReadOnlyMemory<byte>> parts) => Of(ValueKind.SortedSet, Groups(parts, 2).Select(member =>
        Score.TryParse(member[1].Span, out var score) ? new RdbElement(member[0], Score: score) : throw new RdbException()));

    private static RdbValue Of(ValueKind kind, IEnumerable<RdbElement> elements)
    {
        var all = elements.ToList();
        RdbException.ThrowIf(all.Count == 0 || all.Exists(element => double.IsNaN(element.Score)));
        RdbException.ThrowIf(kind != ValueKind.List && all.Count > 1
            && all.Select(element => UnsafeByteOperations.UnsafeWrap(element.Name)).Distinct(KeyComparer.Instance).Count() < all.Count);
        return new RdbValue(kind, all);
    }

    private static RdbValue Of(RdbStream stream) => new(ValueKind.Stream, [], stream);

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
    private static IEnumerable<T> Repeat<T>(RdbInput input, Func<RdbInput, IEnumerable<T>> read)
    {
        for (var count = input.ReadLength(); count > 0; count--)
        {
            input.Spend(RdbInput.ElementBytes);
            foreach (var part in read(input))
            {
                yield return part;
            }
        }
    }

    // A long element stands alone, and others in packs.
    private static IEnumerable<ReadOnlyMemory<byte>> ReadNode(RdbInput input) =>
        input.ReadLength() == ContainerOfOne ? [input.ReadString()] : Packed.ReadListPack(input);

    private static IEnumerable<RdbElement> ReadFieldOfValkey(RdbInput input) =>
        One(new(input.ReadString(), input.ReadString(), EndsAtMs: Math.Max(0, input.ReadNumber(sizeof(long)))));

    // The earliest end stands first, and then how much later each field ends, and 1.
    private static IEnumerable<RdbElement> ReadFields(RdbInput input)
    {
        var firstMs = input.ReadNumber(sizeof(long));
        return Repeat(input, input =>
        {
            var laterMs = (long)input.ReadLength();
            return One(new(input.ReadString(), input.ReadString(), EndsAtMs: laterMs == 0 ? 0 : firstMs + laterMs - 1));
        });
    }

    private static IEnumerable<RdbElement> ReadPackedFields(RdbInput input)
    {
        input.ReadNumber(sizeof(long)); // The earliest end.
        return Groups(Packed.ReadListPack(input), 3).Select(field =>
            long.TryParse(field[2].Span, CultureInfo.InvariantCulture, out var endsAtMs)
                ? new RdbElement(field[0], field[1], EndsAtMs: endsAtMs) : throw new RdbException());
    }

    private static double ReadScore(RdbInput input) => input.ReadByte() switch
    {
        253 => double.NaN,
        254 => double.PositiveInfinity,
        255 => double.NegativeInfinity,
        var length => Score.TryParse(input.Read(length).Span, out var score) ? score : throw new RdbException(),
    };

    private static UnknownTypeException SkipArray(RdbInput input)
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

        return new UnknownTypeException("arrays");
    }
}
