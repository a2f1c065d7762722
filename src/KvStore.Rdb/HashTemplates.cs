namespace KvStore.Rdb;

/// <summary>
/// Reads the hashes that Redis 8.10 stores as values only, with a template that names their fields. A payload has the
/// template before the values. A file lists all templates before its keys, which refer to them by an ID.
/// </summary>
internal sealed class HashTemplates
{
    private const ulong FieldsAsListPack = 0;
    private const ulong FieldsAsStrings = 1;

    private readonly Dictionary<ulong, List<ReadOnlyMemory<byte>>> _fieldsById = [];

    /// <summary>Reads a hash that has its template with it.</summary>
    public static IEnumerable<RdbElement> ReadHash(RdbReader input, bool isListPack)
    {
        List<ReadOnlyMemory<byte>> fields = input.ReadLength() switch
        {
            FieldsAsListPack => [.. CompactEncodings.ReadListPack(input)],
            FieldsAsStrings => [.. input.ReadStrings()],
            _ => throw new RdbException(),
        };
        return Combine(fields, isListPack ? ReadListPack(input).Values : [.. input.ReadStrings((ulong)fields.Count)]);
    }

    /// <summary>Reads a file's record of one template.</summary>
    public void ReadTemplate(RdbReader input) => RdbException.ThrowIf(
        !_fieldsById.TryAdd(input.ReadLength(), [.. input.ReadStrings()]), "The file has a hash template twice");

    /// <summary>Reads a hash that refers to one of the file's templates.</summary>
    public IEnumerable<RdbElement> ReadHashById(RdbReader input, bool isListPack)
    {
        if (isListPack)
        {
            var (id, values) = ReadListPack(input);
            return Combine(GetFields(id), values);
        }

        var fields = GetFields(input.ReadLength());
        return Combine(fields, [.. input.ReadStrings((ulong)fields.Count)]);
    }

    private static (ulong TemplateId, ReadOnlyMemory<byte>[] Values) ReadListPack(RdbReader input) =>
        CompactEncodings.ReadListPack(input).ToArray() is [var first, .. var values]
        && ulong.TryParse(first.Span, CultureInfo.InvariantCulture, out var id)
            ? (id, values)
            : throw new RdbException();

    private static IEnumerable<RdbElement> Combine(List<ReadOnlyMemory<byte>> fields, ReadOnlyMemory<byte>[] values) =>
        fields.Count == values.Length
            ? fields.Zip(values, (field, value) => new RdbElement(field, value))
            : throw new RdbException();

    private List<ReadOnlyMemory<byte>> GetFields(ulong id) =>
        _fieldsById.GetValueOrDefault(id) ?? throw new RdbException($"The hash template {id} is missing");
}
