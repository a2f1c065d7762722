using System.Text.Json;
using System.Text.Json.Serialization;

namespace KvStore.Node.Http;

/// <summary>Reads 3, 3.0, 3e0 and "3". A larger integer than fits is saturated, so that range checks fail.</summary>
internal class IntegerConverter : JsonConverter<int>
{
    public override int Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
    {
        // A double rounds 2.9999999999999999999 to an integer, and a decimal cannot hold 1e30.
        var isInteger = double.TryParse(reader.ValueSpan, NumberStyles.Float, CultureInfo.InvariantCulture, out var big)
            && !double.IsNaN(big)
            && (!decimal.TryParse(reader.ValueSpan, NumberStyles.Float, CultureInfo.InvariantCulture, out var exact)
                || decimal.IsInteger(exact));
        return isInteger ? (int)big : throw new JsonException(null, new FormatException());
    }

    public override void Write(Utf8JsonWriter writer, int value, JsonSerializerOptions options) =>
        writer.WriteNumberValue(value);

    /// <summary>Accepts only a JSON number: the API promises 422 for a write quorum in quotes.</summary>
    internal sealed class Unquoted : IntegerConverter
    {
        public override int Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.TokenType == JsonTokenType.Number
                ? base.Read(ref reader, typeToConvert, options)
                : throw new JsonException(null, new FormatException());
    }
}
