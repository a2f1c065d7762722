using System.Text.Json.Nodes;

namespace KvStore.Node.Http;

/// <summary>
/// Creates buffered JSON responses with a <c>Content-Length</c>, whose headers and body Kestrel sends together. The
/// framework's JSON results are chunked and need two system calls each, which costs about half the time of a read.
/// </summary>
internal static class JsonResponse
{
    /// <summary>Creates an endpoint result that serializes <paramref name="value"/> when it is executed.</summary>
    public static IResult Create<T>(T value, int statusCode = StatusCodes.Status200OK) =>
        new BufferedResult<T>(value, statusCode);

    /// <summary>Creates an endpoint result for a key, which is streamed if its value is large.</summary>
    public static IResult Create(KeyInfo key) =>
        key.LargeValue.IsEmpty ? Create<KeyInfo>(key) : new StreamedResult(key, elements: null);

    /// <summary>Creates an endpoint result that streams the elements of a large collection as a key's value.</summary>
    public static IResult Stream(KeyInfo key, JsonNode elements) =>
        new StreamedResult(key with { Value = "" }, elements);

    /// <summary>Creates an endpoint result with the text of a JSON document as a key's value.</summary>
    public static IResult Stream(KeyInfo key, ReadOnlyMemory<byte> document) =>
        new DocumentResult(key with { Value = "" }, document);

    private sealed class DocumentResult(KeyInfo key, ReadOnlyMemory<byte> document) : IResult
    {
        public async Task ExecuteAsync(HttpContext httpContext)
        {
            var json = ApiJson.Serialize(key);
            httpContext.Response.ContentType = ApiJson.ContentType;
            httpContext.Response.ContentLength = json.Length - "\"\"".Length + document.Length;
            var time = httpContext.RequestServices.GetRequiredService<TimeProvider>();
            await LargeValueJson.WriteDocumentAsync(httpContext, json, document, time);

            // Kestrel does not send the rest of a response of known length that has started.
            await StreamingResponse.SendOrAbortAsync(httpContext, time);
        }
    }

    private sealed class StreamedResult(KeyInfo key, JsonNode? elements) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext)
        {
            httpContext.Response.ContentType = ApiJson.ContentType;
            var time = httpContext.RequestServices.GetRequiredService<TimeProvider>();
            var json = ApiJson.Serialize(key);
            return elements is null
                ? LargeValueJson.WriteKeyInfoAsync(httpContext, json, key.LargeValue, time).AsTask()
                : LargeValueJson.WriteKeyInfoAsync(httpContext, json, elements, time).AsTask();
        }
    }

    private sealed class BufferedResult<T>(T value, int statusCode) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext)
        {
            var body = ApiJson.Serialize(value);
            var response = httpContext.Response;
            response.StatusCode = statusCode;
            response.ContentType = ApiJson.ContentType;
            response.ContentLength = body.Length;
            response.BodyWriter.Write(body);
            return Task.CompletedTask;
        }
    }
}
