namespace KvStore.Node.Http;

/// <summary>
/// Answers in JSON, as a whole and with their length: the server sends head and body together when the request ends.
/// The framework's own are sent in chunks, with two system calls each, which took half of a read's time.
/// </summary>
internal static class JsonResponse
{
    /// <summary>An answer for an endpoint to return.</summary>
    public static IResult Create<T>(
        T value, int status = StatusCodes.Status200OK, string mediaType = "application/json; charset=utf-8") =>
        new Answer<T>(value, status, mediaType);

    private sealed class Answer<T>(T value, int status, string mediaType) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext)
        {
            var response = httpContext.Response;
            var body = ApiJson.Serialize(value);
            response.StatusCode = status;
            response.ContentType = mediaType;
            response.ContentLength = body.Length;
            response.BodyWriter.Write(body);
            return Task.CompletedTask;
        }
    }
}
