using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>
/// Streams a string of more than <see cref="Limits.LargeBytes"/>, or a large collection, as JSON. Serializing it in
/// one piece would take up to ten times its size in memory.
/// </summary>
internal static class LargeValueJson
{
    private const int SegmentBytes = 48 << 10;

    /// <summary>Writes a serialized <see cref="KeyInfo"/>, with its large value, if any, filled in.</summary>
    /// <param name="json">The object, optionally within other text.</param>
    /// <param name="largeValue">The <see cref="KeyInfo.LargeValue"/>.</param>
    public static ValueTask WriteKeyInfoAsync(
        HttpContext context, byte[] json, ReadOnlyMemory<byte> largeValue, TimeProvider time)
    {
        if (largeValue.IsEmpty)
        {
            context.Response.BodyWriter.Write(json);
            return ValueTask.CompletedTask;
        }

        return FillInAsync(
            context, json, (writer, isText) => WriteValueAsync(context, writer, largeValue, isText, time));
    }

    /// <summary>Writes a serialized <see cref="KeyInfo"/>, with a collection in place of its empty value.</summary>
    public static ValueTask WriteKeyInfoAsync(HttpContext context, byte[] json, JsonNode elements, TimeProvider time) =>
        FillInAsync(context, json, (writer, _) => WriteNodeAsync(context, writer, elements, time));

    /// <summary>Writes a serialized <see cref="KeyInfo"/>, with JSON text in place of its empty value.</summary>
    public static ValueTask WriteDocumentAsync(
        HttpContext context, byte[] json, ReadOnlyMemory<byte> document, TimeProvider time) =>
        FillInAsync(context, json, async (_, _) =>
        {
            for (; document.Length > SegmentBytes; document = document[SegmentBytes..])
            {
                context.Response.BodyWriter.Write(document.Span[..SegmentBytes]);
                await StreamingResponse.SendOrAbortAsync(context, time);
            }

            context.Response.BodyWriter.Write(document.Span);
        });

    /// <summary>Writes a JSON string in segments, and sends each to the client.</summary>
    /// <param name="isText">Whether to write the value as it is, which needs <see cref="Utf8"/>, or as base64.</param>
    public static async ValueTask WriteValueAsync(
        HttpContext context, Utf8JsonWriter json, ReadOnlyMemory<byte> value, bool isText, TimeProvider time)
    {
        while (!value.IsEmpty)
        {
            var segment = value[..Math.Min(value.Length, SegmentBytes)];
            value = value[segment.Length..];
            if (isText)
            {
                json.WriteStringValueSegment(segment.Span, isFinalSegment: value.IsEmpty);
            }
            else
            {
                json.WriteBase64StringSegment(segment.Span, isFinalSegment: value.IsEmpty);
            }

            await StreamingResponse.SendOrAbortAsync(context, time, json);
        }
    }

    private static async ValueTask FillInAsync(
        HttpContext context, byte[] json, Func<Utf8JsonWriter, bool, ValueTask> writeValue)
    {
        // A key cannot contain this text, because its quotes would be escaped.
        var placeholder = json.AsSpan().IndexOf("\"value\":\"\""u8);
        var isText = placeholder >= 0;
        if (!isText)
        {
            placeholder = json.AsSpan().IndexOf("\"value_base64\":\"\""u8);
        }

        var valueStart = Array.IndexOf(json, (byte)':', placeholder) + 1;
        var body = context.Response.BodyWriter;
        body.Write(json.AsSpan(..valueStart));
        await using (var writer = new Utf8JsonWriter(body, new JsonWriterOptions { Encoder = ApiJson.Encoder }))
        {
            await writeValue(writer, isText);
        }

        body.Write(json.AsSpan((valueStart + "\"\"".Length)..));
    }

    private static async ValueTask WriteNodeAsync(
        HttpContext context, Utf8JsonWriter json, JsonNode node, TimeProvider time)
    {
        switch (node)
        {
            case JsonObject properties:
                json.WriteStartObject();
                foreach (var (name, value) in properties)
                {
                    json.WritePropertyName(name);
                    await WriteNodeAsync(context, json, value!, time);
                }

                json.WriteEndObject();
                break;
            case JsonArray items:
                json.WriteStartArray();
                foreach (var item in items)
                {
                    await WriteNodeAsync(context, json, item!, time);
                }

                json.WriteEndArray();
                break;
            case JsonValue value when value.TryGetValue<string>(out var text) && text.Length > SegmentBytes:
                for (var start = 0; start < text.Length; start += SegmentBytes)
                {
                    var length = Math.Min(SegmentBytes, text.Length - start);
                    json.WriteStringValueSegment(text.AsSpan(start, length), start + length == text.Length);
                    await StreamingResponse.SendOrAbortAsync(context, time, json);
                }

                break;
            default:
                node.WriteTo(json);
                break;
        }

        await StreamingResponse.SendIfFullAsync(context, time, json);
    }
}
