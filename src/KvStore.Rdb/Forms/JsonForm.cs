using System.Text.Json;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A JSON document: one element with its <see cref="JsonText"/>, and in RDB a module's value.</summary>
internal sealed class JsonForm : RdbForm
{
    // The module's versions 2 and 3 start with the text, and every later release reads 3. Redis 8.8 writes CBOR.
    private const int OldestTextVersion = 2;
    private const int TextVersion = 3;
    private const int CborVersion = 4;

    public override string AddCommand => "JSON.SET";

    public override string? LengthCommand => null;

    /// <summary>Reads a module's value, after its <see cref="RdbType"/>.</summary>
    /// <exception cref="UnsupportedRdbTypeException">It was skipped, because it is not a document.</exception>
    /// <exception cref="InvalidRdbValueException">It was skipped, because it is not valid JSON.</exception>
    public static RdbValue Read(RdbReader input)
    {
        var (name, version, content) = RdbModule.Read(input);
        if (name != ValueKind.Json.Name || version is < OldestTextVersion or > CborVersion)
        {
            throw new UnsupportedRdbTypeException(
                name == ValueKind.Json.Name ? $"version {version} of {name}" : $"module type {name}");
        }

        try
        {
            var text = version == CborVersion ? CborConverter.ToJson(content, input) : content;
            input.ChargeBytes(text.Length);
            return new RdbValue(ValueKind.Json, [new RdbElement(JsonText.Parse(text.Span).Bytes)]);
        }
        catch (JsonException e)
        {
            throw new InvalidRdbValueException(e.Message);
        }
    }

    public override void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs) =>
        RedisJson.Create(txn, key, new JsonText(value.Elements[0].Name), expiresAtMs).Save(eventName: null);

    public override ReadOnlyMemory<byte>[] GetAddArguments(in RdbElement element) => ["$"u8.ToArray(), element.Name];

    internal override ValueSource Describe(StateView view, StateRow row) =>
        new(this, Count: 1, [new RdbElement(RedisJson.Read(new CollectionView(view, row)))]);

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => RdbType.Module;

    internal override long Write(RdbWriter output, byte type, ValueSource value)
    {
        RdbModule.Write(output, ValueKind.Json.Name, TextVersion, value.Elements.Single().Name.Span);
        return 1;
    }

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [new RdbElement(RedisJson.Find(txn, key)?.Read() ?? default)]);
}
