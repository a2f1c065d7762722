using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Unicode;

namespace KvStore.Node.Http;

/// <summary>The JSON conventions of the HTTP API: snake_case names, nulls omitted, and minimal escaping.</summary>
internal static class ApiJson
{
    public const string ContentType = "application/json; charset=utf-8";

    private const int MaxIdleBytes = 64 << 10;

    /// <summary>
    /// Leaves non-ASCII keys and values readable. It escapes what JSON requires and characters beyond U+FFFF.
    /// </summary>
    public static readonly JavaScriptEncoder Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping;

    private static readonly JsonSerializerOptions Options =
        Configure(new JsonSerializerOptions { Converters = { new SegmentedStringConverter() } });

    [ThreadStatic]
    private static (ArrayBufferWriter<byte> Buffer, Utf8JsonWriter Writer)? _idle;

    /// <summary>Decodes a value as UTF-8 or, if it is not valid UTF-8, encodes it as base64.</summary>
    /// <returns>A pair in which exactly one element is not null.</returns>
    public static (string? Text, string? Base64) ToTextOrBase64(ReadOnlySpan<byte> value) =>
        Utf8.IsValid(value) ? (Encoding.UTF8.GetString(value), null) : (null, Convert.ToBase64String(value));

    /// <summary>Applies the API's conventions to <paramref name="options"/> and returns the same instance.</summary>
    public static JsonSerializerOptions Configure(JsonSerializerOptions options)
    {
        options.PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower;
        options.DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull;
        options.Encoder = Encoder;
        return options;
    }

    /// <summary>Serializes a response body or the data of a server-sent event to UTF-8.</summary>
    /// <remarks>
    /// By itself, the serializer rents many times the size of a string that needs escaping. The shared array pool
    /// would keep that for each thread, where no budget sees it.
    /// </remarks>
    public static byte[] Serialize<T>(T value)
    {
        var (buffer, writer) = _idle ?? CreateWriter();
        _idle = null;
        JsonSerializer.Serialize(writer, value, Options);
        var json = buffer.WrittenSpan.ToArray();
        if (buffer.Capacity <= MaxIdleBytes)
        {
            buffer.ResetWrittenCount();
            writer.Reset();
            _idle = (buffer, writer);
        }

        return json;
    }

    private static (ArrayBufferWriter<byte>, Utf8JsonWriter) CreateWriter()
    {
        var buffer = new ArrayBufferWriter<byte>();
        return (buffer, new Utf8JsonWriter(buffer, new JsonWriterOptions { Encoder = Encoder }));
    }

    private sealed class SegmentedStringConverter : JsonConverter<string>
    {
        private const int SegmentLength = 4 << 10;

        public override string? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.GetString();

        public override void Write(Utf8JsonWriter writer, string value, JsonSerializerOptions options)
        {
            var rest = value.AsSpan();
            for (; rest.Length > SegmentLength; rest = rest[SegmentLength..])
            {
                writer.WriteStringValueSegment(rest[..SegmentLength], isFinalSegment: false);
            }

            writer.WriteStringValueSegment(rest, isFinalSegment: true);
        }

        public override void WriteAsPropertyName(Utf8JsonWriter writer, string value, JsonSerializerOptions options) =>
            writer.WritePropertyName(value);
    }
}
