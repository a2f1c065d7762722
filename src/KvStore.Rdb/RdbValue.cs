using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A whole value in memory, independent of the RDB encoding that it is read from or written to.</summary>
/// <param name="Elements">The elements. A string has exactly one, and a stream has none.</param>
/// <param name="Stream">The content of a stream, or null for other types.</param>
public sealed record RdbValue(ValueKind Kind, List<RdbElement> Elements, RdbStream? Stream = null)
{
    /// <summary>Replaces the length byte of a text-encoded score to denote positive infinity.</summary>
    internal const byte PositiveInfinityScore = 254;

    /// <summary>Replaces the length byte of a text-encoded score to denote negative infinity.</summary>
    internal const byte NegativeInfinityScore = 255;

    private const byte NaNScore = 253;
    private const int PlainQuickListNode = 1;

    /// <summary>How the value is restored and written.</summary>
    public RdbForm Form => RdbForm.Of(Kind);

    /// <summary>Returns the value without a stream's state of <c>XADD IDMP</c>.</summary>
    public RdbValue WithoutIdempotency() =>
        Stream is null ? this : this with { Stream = Stream with { Idempotency = null } };

    /// <summary>Returns the value without a stream's counters and IDMP state, which Redis 5 and 6 lack.</summary>
    public RdbValue WithoutCounters() =>
        Stream is null ? this : this with { Stream = Stream with { EntriesAdded = null, Idempotency = null } };

    /// <summary>Parses a value in any encoding of Redis 2.4 or later, or of Valkey.</summary>
    /// <param name="type">The <see cref="RdbType"/>, which has already been read.</param>
    /// <param name="templates">Those of the file; null for a payload.</param>
    /// <exception cref="UnsupportedRdbTypeException">The value was skipped because its type is unsupported.</exception>
    /// <exception cref="InvalidRdbValueException">The value was skipped because it is invalid or empty.</exception>
    /// <exception cref="RdbException">The value is malformed, too large, or in an unknown encoding.</exception>
    internal static RdbValue Read(byte type, RdbReader input, HashTemplates? templates = null) => type switch
    {
        RdbType.String => new(ValueKind.String, [new(input.ReadString())]),

        RdbType.List => CreateList(input.ReadStrings()),
        RdbType.ListZipList => CreateList(CompactEncodings.ReadZipList(input)),
        RdbType.ListQuickList => CreateList(ReadNodes(input, CompactEncodings.ReadZipList)),
        RdbType.ListQuickList2 => CreateList(ReadNodes(input, ReadQuickListNode)),

        RdbType.Set => CreateSet(input.ReadStrings()),
        RdbType.SetIntSet => CreateSet(CompactEncodings.ReadIntSet(input)),
        RdbType.SetListPack => CreateSet(CompactEncodings.ReadListPack(input)),

        RdbType.Hash => CreateHash(ReadNodes(input, static input => input.ReadStrings(2))),
        RdbType.HashZipMap => CreateHash(CompactEncodings.ReadZipMap(input)),
        RdbType.HashZipList => CreateHash(CompactEncodings.ReadZipList(input)),
        RdbType.HashListPack => CreateHash(CompactEncodings.ReadListPack(input)),
        RdbType.ValkeyHashWithExpiry => Create(ValueKind.Hash, input.ReadElements(ReadValkeyField)),
        RdbType.HashWithExpiry => Create(ValueKind.Hash, ReadFieldsWithExpiry(input)),
        RdbType.HashListPackWithExpiry => Create(ValueKind.Hash, ReadListPackFieldsWithExpiry(input)),
        RdbType.TemplateHash or RdbType.TemplateHashListPack =>
            Create(ValueKind.Hash, HashTemplates.ReadHash(input, type == RdbType.TemplateHashListPack)),
        RdbType.TemplateHashById or RdbType.TemplateHashListPackById when templates is not null =>
            Create(ValueKind.Hash, templates.ReadHashById(input, type == RdbType.TemplateHashListPackById)),

        RdbType.SortedSet => Create(ValueKind.SortedSet, input.ReadElements(ReadMemberWithTextScore)),
        RdbType.SortedSetWithBinaryScores =>
            Create(ValueKind.SortedSet, input.ReadElements(ReadMemberWithBinaryScore)),
        RdbType.SortedSetZipList => CreateSortedSet(CompactEncodings.ReadZipList(input)),
        RdbType.SortedSetListPack => CreateSortedSet(CompactEncodings.ReadListPack(input)),

        RdbType.Stream => ReadStream(input, version: 1),
        RdbType.Stream2 => ReadStream(input, version: 2),
        RdbType.Stream3 => ReadStream(input, version: 3),
        RdbType.Stream4 => ReadStream(input, version: 4),
        RdbType.Stream5 => ReadStream(input, version: 5),

        RdbType.Module => JsonForm.Read(input),

        _ => throw new UnsupportedRdbTypeException(UnsupportedValues.Skip(type, input)),
    };

    internal static bool HasDuplicates(IEnumerable<ReadOnlyMemory<byte>> names) =>
        !names.All(new HashSet<ReadOnlyMemory<byte>>(KeyComparer.Instance).Add);

    // Rejects what no key can hold: empty collections, NaN scores, and duplicate members or fields.
    private static RdbValue Create(ValueKind kind, IEnumerable<RdbElement> elements)
    {
        var list = elements.ToList();
        InvalidRdbValueException.ThrowIfBroken(list.Count == 0, InvalidRdbValueException.Empty);
        InvalidRdbValueException.ThrowIfBroken(
            list.Exists(element => double.IsNaN(element.Score)), "a score is not a number");
        InvalidRdbValueException.ThrowIfBroken(
            kind is not ListKind && HasDuplicates(list.Select(element => element.Name)),
            "a member or field occurs twice");
        return new RdbValue(kind, list);
    }

    private static RdbValue CreateList(IEnumerable<ReadOnlyMemory<byte>> values) =>
        Create(ValueKind.List, values.Select(value => new RdbElement(value)));

    private static RdbValue CreateSet(IEnumerable<ReadOnlyMemory<byte>> members) =>
        Create(ValueKind.Set, members.Select(member => new RdbElement(member)));

    private static RdbValue CreateHash(IEnumerable<ReadOnlyMemory<byte>> fieldsAndValues) =>
        Create(ValueKind.Hash, ChunkExactly(fieldsAndValues, 2).Select(pair => new RdbElement(pair[0], pair[1])));

    private static RdbValue CreateSortedSet(IEnumerable<ReadOnlyMemory<byte>> membersAndScores)
    {
        var members = ChunkExactly(membersAndScores, 2)
            .Select(pair => new RdbElement(pair[0], Score: ParseScore(pair[1])));
        return Create(ValueKind.SortedSet, members);
    }

    private static RdbValue ReadStream(RdbReader input, int version) =>
        new(ValueKind.Stream, [], RdbStream.Read(input, version));

    private static IEnumerable<ReadOnlyMemory<byte>[]> ChunkExactly(
        IEnumerable<ReadOnlyMemory<byte>> items, int size) =>
        items.Chunk(size).Select(chunk => chunk.Length == size ? chunk : throw new RdbException());

    // Reads a count, and then that many nodes of several strings each.
    private static IEnumerable<ReadOnlyMemory<byte>> ReadNodes(
        RdbReader input, Func<RdbReader, IEnumerable<ReadOnlyMemory<byte>>> readNode) =>
        input.ReadElements(readNode).SelectMany(node => node);

    // A quicklist node is either one large element or a listpack.
    private static IEnumerable<ReadOnlyMemory<byte>> ReadQuickListNode(RdbReader input) =>
        input.ReadLength() == PlainQuickListNode ? [input.ReadString()] : CompactEncodings.ReadListPack(input);

    // Valkey writes an absolute expiry after each field, which is -1 if the field has no TTL.
    private static RdbElement ReadValkeyField(RdbReader input) =>
        new(input.ReadString(), input.ReadString(), ExpiresAtMs: Math.Max(0, input.ReadInteger(sizeof(long))));

    // The earliest expiry comes first. Each field is preceded by its offset from that time plus one, or 0 for no TTL.
    private static IEnumerable<RdbElement> ReadFieldsWithExpiry(RdbReader input)
    {
        var earliestMs = input.ReadInteger(sizeof(long));
        return input.ReadElements(input =>
        {
            var offsetMs = (long)input.ReadLength();
            var expiresAtMs = offsetMs == 0 ? 0 : earliestMs + offsetMs - 1;
            return new RdbElement(input.ReadString(), input.ReadString(), ExpiresAtMs: expiresAtMs);
        });
    }

    // The listpack holds triples of field, value and absolute expiry.
    private static IEnumerable<RdbElement> ReadListPackFieldsWithExpiry(RdbReader input)
    {
        input.ReadInteger(sizeof(long)); // The earliest expiry.
        return ChunkExactly(CompactEncodings.ReadListPack(input), 3).Select(triple =>
            long.TryParse(triple[2].Span, CultureInfo.InvariantCulture, out var expiresAtMs)
                ? new RdbElement(triple[0], triple[1], ExpiresAtMs: expiresAtMs)
                : throw new RdbException());
    }

    private static RdbElement ReadMemberWithBinaryScore(RdbReader input) =>
        new(input.ReadString(), Score: BitConverter.Int64BitsToDouble(input.ReadInteger(sizeof(double))));

    private static RdbElement ReadMemberWithTextScore(RdbReader input)
    {
        var member = input.ReadString();
        var score = input.ReadByte() switch
        {
            NaNScore => double.NaN,
            PositiveInfinityScore => double.PositiveInfinity,
            NegativeInfinityScore => double.NegativeInfinity,
            var length => ParseScore(input.Read(length)),
        };
        return new RdbElement(member, Score: score);
    }

    // Create rejects NaN once the rest of the value has been consumed.
    private static double ParseScore(ReadOnlyMemory<byte> text) =>
        Score.TryParse(text.Span, out var score) ? score : double.NaN;
}
