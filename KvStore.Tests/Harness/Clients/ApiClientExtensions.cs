using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Text.Json;

namespace KvStore.Tests.Harness;

/// <summary>Shorthands for calling a node's HTTP API and buffering the response.</summary>
internal static class ApiClientExtensions
{
    /// <summary>Sends a GET request.</summary>
    public static Task<ApiResponse> FetchAsync(this HttpClient client, string path) =>
        client.RequestAsync(HttpMethod.Get, path);

    /// <summary>Returns the response to a request; null if the node is down, paused or unreachable.</summary>
    public static async Task<ApiResponse?> OrNullIfUnansweredAsync(this Task<ApiResponse> request)
    {
        try
        {
            return await request;
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return null;
        }
    }

    /// <summary>Sends a GET request, asserts that it succeeds, and returns the JSON body.</summary>
    public static async Task<JsonElement> GetJsonAsync(this HttpClient client, string path) =>
        (await client.FetchAsync(path)).AssertOk();

    /// <summary>Posts an object, serialized as JSON.</summary>
    public static Task<ApiResponse> PostAsync(this HttpClient client, string path, object body) =>
        client.RequestAsync(HttpMethod.Post, path, JsonContent.Create(body));

    /// <summary>Posts text verbatim as <c>application/json</c>, even if it is malformed.</summary>
    public static Task<ApiResponse> PostRawAsync(this HttpClient client, string path, string json) =>
        client.RequestAsync(HttpMethod.Post, path, new StringContent(json, Encoding.UTF8, "application/json"));

    /// <summary>Posts to an administrative endpoint without a body.</summary>
    public static Task<ApiResponse> PostAdminAsync(this HttpClient client, string path, string? secret = null) =>
        client.RequestAsync(HttpMethod.Post, path, secret: secret);

    /// <summary>Waits until a node has completed both parts of a scrub, and returns its report.</summary>
    public static Task<JsonElement> WaitUntilScrubbedAsync(this HttpClient client, string? secret = null) =>
        Eventually.WaitForAsync(
            async () => (await client.RequestAsync(HttpMethod.Get, "/admin/scrub", secret: secret)).AssertOk(),
            status => status.EnumerateObject().All(activity =>
                activity.Value.TryGetProperty("verified_at", out var time) && time.ValueKind == JsonValueKind.String),
            status => $"{status}",
            "a complete scrub");

    /// <summary>Reads any key but "." and "..", which <see cref="Uri"/> removes; see <c>RawHttp</c>.</summary>
    public static Task<ApiResponse> GetKeyAsync(this HttpClient client, string key) =>
        client.FetchAsync(GetKeyPath(key));

    /// <summary>Reads a key, asserts that it exists, and returns its text value.</summary>
    public static async Task<string> GetValueAsync(this HttpClient client, string key) =>
        (await client.GetKeyAsync(key)).AssertOk().GetString("value");

    public static Task<ApiResponse> PutKeyAsync(
        this HttpClient client, string key, string value, string? idempotencyKey = null) =>
        client.RequestAsync(HttpMethod.Post, "/keys", CreatePutBody(key, value), idempotencyKey: idempotencyKey);

    /// <summary>Writes a key as part of a sampled trace with the given ID.</summary>
    /// <param name="spanId">The ID of the client's span; null for a random one.</param>
    public static Task<ApiResponse> PutKeyTracedAsync(
        this HttpClient client, string key, string value, string traceId, string? spanId = null)
    {
        var traceParent = ("traceparent", $"00-{traceId}-{spanId ?? ActivitySpanId.CreateRandom().ToHexString()}-01");
        return client.RequestAsync(HttpMethod.Post, "/keys", CreatePutBody(key, value), header: traceParent);
    }

    /// <summary>Writes a key conditionally.</summary>
    /// <param name="header"><c>If-Match</c> or <c>If-None-Match</c>.</param>
    /// <param name="tags">The header's value, which is sent without validation.</param>
    public static Task<ApiResponse> PutKeyIfAsync(
        this HttpClient client, string key, string value, string header, string tags, string? idempotencyKey = null) =>
        client.RequestAsync(
            HttpMethod.Post,
            "/keys",
            CreatePutBody(key, value),
            idempotencyKey: idempotencyKey,
            header: (header, tags));

    public static Task<ApiResponse> DeleteKeyAsync(this HttpClient client, string key, string? idempotencyKey = null) =>
        client.RequestAsync(HttpMethod.Delete, GetKeyPath(key), idempotencyKey: idempotencyKey);

    /// <summary>Sends a request. Header values are not validated, so that tests can send malformed ones.</summary>
    /// <param name="secret">The cluster secret, sent as a bearer token.</param>
    /// <param name="header">One additional header.</param>
    public static async Task<ApiResponse> RequestAsync(
        this HttpClient client,
        HttpMethod method,
        string path,
        HttpContent? content = null,
        string? secret = null,
        string? idempotencyKey = null,
        (string Name, string Value)? header = null)
    {
        using var request = new HttpRequestMessage(method, path) { Content = content };
        if (secret is not null)
        {
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", secret);
        }

        if (idempotencyKey is not null)
        {
            Assert.True(request.Headers.TryAddWithoutValidation("Idempotency-Key", idempotencyKey));
        }

        if (header is { Name: var name, Value: var value })
        {
            Assert.True(request.Headers.TryAddWithoutValidation(name, value));
        }

        return await client.RequestAsync(request);
    }

    /// <summary>Sends a prepared request.</summary>
    public static async Task<ApiResponse> RequestAsync(this HttpClient client, HttpRequestMessage request)
    {
        using var response = await client.SendAsync(request);
        var body = await response.Content.ReadAsByteArrayAsync();
        return new ApiResponse(response.StatusCode, response.Headers, response.Content.Headers, body);
    }

    private static string GetKeyPath(string key) => $"/keys/{Uri.EscapeDataString(key)}";

    private static JsonContent CreatePutBody(string key, string value) => JsonContent.Create(new { key, value });
}
