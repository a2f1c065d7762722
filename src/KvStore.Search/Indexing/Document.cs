using System.Text.Json;

namespace KvStore.Search;

/// <summary>A hash or a JSON value, as an index and a query read it.</summary>
internal sealed class Document
{
    private static readonly byte[] RootName = [(byte)'$'];

    private readonly RedisHash? _hash;
    private readonly RedisJson? _json;
    private readonly bool _hasExpiredFields;

    private Document(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row, bool hasExpiredFields)
    {
        var collection = StoredCollection.Open(txn, key, row);
        _hash = row.Type == DataType.Hash ? new RedisHash(collection) : null;
        _json = _hash is null ? RedisJson.Open(collection) : null;
        _hasExpiredFields = hasExpiredFields;
        Key = key;
        NextExpiryMs = KeySummary.Of(row).NextExpiryMs;
    }

    public ReadOnlyMemory<byte> Key { get; }

    /// <summary>When the key or its next field expires; 0 if none does.</summary>
    public long NextExpiryMs { get; }

    /// <summary>Opens a key with all that is stored of it, so that its rows do not depend on the time.</summary>
    /// <returns>Null if the key is missing or has another type.</returns>
    public static Document? OpenStored(Transaction txn, ReadOnlyMemory<byte> key, DataType type) =>
        txn.ReadRow(key.Span) is { Value: not null } row && row.Type == type ? new(txn, key, row, true) : null;

    /// <summary>Opens a key as clients see it.</summary>
    /// <param name="isUse">Whether this counts as a use of the key, for eviction.</param>
    /// <returns>Null if the key is missing, has expired, or has another type.</returns>
    public static Document? Open(Transaction txn, ReadOnlyMemory<byte> key, DataType type, bool isUse = false) =>
        (isUse ? txn.Use(key.Span) : txn.Read(key.Span)) is { Value: not null } row && row.Type == type
            ? new(txn, key, row, hasExpiredFields: false)
            : null;

    /// <summary>Returns all fields of a hash, or a JSON value under the name <c>$</c>.</summary>
    /// <param name="isArray">Whether JSON is wrapped in an array, as from dialect 3 on.</param>
    public IEnumerable<Row> ReadAll(bool isArray) => _hash is not null
        ? _hash.Fields()
        : [new Row(RootName, ReadRoot(isArray))];

    /// <summary>Returns the same as <see cref="ReadAll"/> as a map, with fewer allocations.</summary>
    public Reply ToReply(bool isArray)
    {
        if (_hash is null)
        {
            return Reply.Map(RootName, ReadRoot(isArray));
        }

        var fields = new BulkArrayBuilder();
        foreach (var field in _hash.Fields())
        {
            fields.Add(field.Key);
            fields.Add(field.Value);
        }

        return fields.Build(ReplyKind.Map);
    }

    /// <summary>Returns a value for a reply or an expression. Of a path, that is the first match.</summary>
    /// <param name="isNumeric">Whether the text of a hash's field is taken for a number.</param>
    /// <param name="isArray">Whether to return a JSON array of all matches instead, as from dialect 3 on.</param>
    public PropertyValue Read(FieldSource source, bool isNumeric = false, bool isArray = false)
    {
        if (_hash is not null)
        {
            return ReadHashField(source) is not { } text ? default(PropertyValue)
                : isNumeric ? PropertyValue.ParseNumber(text)
                : text;
        }

        return Select(source) switch
        {
            [] => default,
            var matches when isArray => ToArrayText(matches),
            [{ Kind: JsonValueKind.String } first, ..] => JsonText.Unquote(first.Scalar),
            [{ Kind: JsonValueKind.Number } first, ..] => PropertyValue.ParseNumber(first.Scalar),
            [{ Kind: JsonValueKind.True or JsonValueKind.False } first, ..] => first.Kind == JsonValueKind.True,
            [{ Kind: JsonValueKind.Null }, ..] => PropertyValue.Null,
            [var first, ..] => first.ToText(),
        };
    }

    public bool Has(Field field) => _hash is null ? Select(field.Source) is not [] : ReadHashField(field.Source) is { };

    /// <summary>Returns the values of a field as text. An array's items count singly, and null not at all.</summary>
    /// <exception cref="InvalidDocumentException">A JSON value has a type that the field cannot hold.</exception>
    public List<ReadOnlyMemory<byte>> ReadTexts(Field field)
    {
        if (_hash is not null)
        {
            return ReadHashField(field.Source) is { } text ? [text] : [];
        }

        return
        [
            .. Select(field.Source)
                .SelectMany(match => match.Kind == JsonValueKind.Array ? match.Children : [match])
                .Where(item => item.Kind != JsonValueKind.Null)
                .Select(item => (item.Kind, field.Type) switch
                {
                    (JsonValueKind.Number, FieldType.Numeric) => item.Scalar,
                    (_, FieldType.Numeric) => throw new InvalidDocumentException(field, "numbers"),
                    (JsonValueKind.String, _) => JsonText.Unquote(item.Scalar),
                    (JsonValueKind.True or JsonValueKind.False, FieldType.Tag) => item.Scalar,
                    _ => throw new InvalidDocumentException(field, "strings"),
                }),
        ];
    }

    /// <summary>Returns the numbers of a numeric field, or the geohashes of a geo field.</summary>
    /// <exception cref="InvalidDocumentException">A value is neither.</exception>
    public List<double> ReadNumbers(Field field) => ReadTexts(field).ConvertAll(text => field.Type == FieldType.Geo
        ? GeoText.Parse(text.Span)?.Score ?? throw new InvalidDocumentException(field, "longitude,latitude")
        : PropertyValue.TryParse(text.Span, out var number) ? number
        : throw new InvalidDocumentException(field, "a number"));

    /// <summary>Returns a vector as it is written, without checking it; null if there is none.</summary>
    public ReadOnlyMemory<byte>? ReadVectorText(Field field) => _hash is not null
        ? ReadHashField(field.Source)
        : Select(field.Source) switch
        {
            [] or [{ Kind: JsonValueKind.Null }] => (ReadOnlyMemory<byte>?)null,
            [var only] => only.ToText(),
            _ => throw new InvalidDocumentException(field, "one vector, not several"),
        };

    /// <summary>Converts the result of <see cref="ReadVectorText"/> to a vector of the field's space.</summary>
    /// <exception cref="InvalidDocumentException">It is none.</exception>
    public byte[] ParseVector(Field field, ReadOnlySpan<byte> text)
    {
        var space = field.Space!;
        return space.Prepare(_hash is null ? space.Encode(ParseArray(text, space.Dimensions)) : text)
            ?? throw new InvalidDocumentException(
                field, $"{space.Dimensions} finite numbers" + (_hash is null ? "" : $" in {space.VectorBytes} bytes"));
    }

    // Returns no numbers unless the text is an array of exactly that many. Stored JSON has no white space.
    private static double[] ParseArray(ReadOnlySpan<byte> text, int count)
    {
        if (text is not [(byte)'[', .. var items, (byte)']'] || items.Count((byte)',') != count - 1)
        {
            return [];
        }

        var numbers = new double[count];
        var position = 0;
        foreach (var range in items.Split((byte)','))
        {
            if (!double.TryParse(items[range], CultureInfo.InvariantCulture, out numbers[position++]))
            {
                return [];
            }
        }

        return numbers;
    }

    private ReadOnlyMemory<byte> ReadRoot(bool isArray) => isArray ? ToArrayText([_json!.Root]) : _json!.Read();

    private ReadOnlyMemory<byte> ToArrayText(List<JsonItem> matches)
    {
        var output = new ArrayBufferWriter<byte>();
        foreach (var text in matches.Select(match => match.ToText()))
        {
            _json!.Charge(bytes: text.Length, memoryBytes: text.Length);
            output.Write(output.WrittenCount == 0 ? "["u8 : ","u8);
            output.Write(text.Span);
        }

        output.Write("]"u8);
        return output.WrittenMemory;
    }

    private List<JsonItem> Select(FieldSource source)
    {
        try
        {
            return source.Path?.Select(_json!) ?? [];
        }
        catch (JsonException e)
        {
            throw new InvalidDocumentException($"A path cannot be evaluated: {e.Message}");
        }
    }

    private ReadOnlyMemory<byte>? ReadHashField(FieldSource source) =>
        _hash!.Collection.Rows.Find(source.Identifier) is { } stored
        && (_hasExpiredFields || _hash.Collection.IsLive(stored))
            ? _hash.Decode(stored).Value
            : (ReadOnlyMemory<byte>?)null;
}
