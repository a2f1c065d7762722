using System.Text.Json;
using System.Text.Json.Serialization;

namespace KvStore.Node.Http;

/// <summary>
/// A JSON string that stays in UTF-8. As a <see cref="string"/> it would take twice its size, and then be copied again.
/// </summary>
[JsonConverter(typeof(Converter))]
internal sealed record Utf8Text(byte[] Bytes)
{
    internal sealed class Converter : JsonConverter<Utf8Text>
    {
        public override Utf8Text Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            var bytes = new byte[reader.ValueSpan.Length];
            Array.Resize(ref bytes, reader.CopyString(bytes)); // An escape is longer than its character.
            return new Utf8Text(bytes);
        }

        public override void Write(Utf8JsonWriter writer, Utf8Text value, JsonSerializerOptions options) =>
            writer.WriteStringValue(value.Bytes);
    }
}
