using System.Text.Json;
using System.Text.Unicode;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Streams a string of more than <see cref="Limits.LargeBytes"/>, which only a Redis client can have written, as JSON.
/// Serializing it in one piece would take up to ten times its size in memory.
/// </summary>
internal static class LargeValueJson
{
    private const int SegmentBytes = 48 << 10;

    /// <summary>Writes a serialized <see cref="KeyInfo"/>, with its large value, if any, filled in.</summary>
    /// <param name="json">The object, optionally within other text.</param>
    /// <param name="largeValue">The <see cref="KeyInfo.LargeValue"/>.</param>
    public static async ValueTask WriteKeyInfoAsync(
        HttpContext context, byte[] json, ReadOnlyMemory<byte> largeValue, TimeProvider time)
    {
        var body = context.Response.BodyWriter;
        if (largeValue.IsEmpty)
        {
            body.Write(json);
            return;
        }

        // A key cannot contain this text, because its quotes would be escaped.
        var placeholder = json.AsSpan().IndexOf("\"value\":\"\""u8);
        var isText = placeholder >= 0;
        placeholder = isText ? placeholder : json.AsSpan().IndexOf("\"value_base64\":\"\""u8);
        var valueStart = Array.IndexOf(json, (byte)':', placeholder) + 1;
        body.Write(json.AsSpan(..valueStart));
        await using (var writer = new Utf8JsonWriter(body, new JsonWriterOptions { Encoder = ApiJson.Encoder }))
        {
            await WriteValueAsync(context, writer, largeValue, isText, time);
        }

        body.Write(json.AsSpan((valueStart + "\"\"".Length)..));
    }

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

            await json.FlushAsync(context.RequestAborted);
            await StreamingResponse.SendOrAbortAsync(context, time);
            if (Poller.Current is not null)
            {
                await Task.Yield(); // A send can complete on a socket thread, whose other clients would wait.
            }
        }
    }
}
