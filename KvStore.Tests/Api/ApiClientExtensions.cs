using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>What a node answered, read whole.</summary>
internal sealed record ApiResponse(
    HttpStatusCode Status, HttpResponseHeaders Headers, HttpContentHeaders ContentHeaders, byte[] Body)
{
    public string Text => Encoding.UTF8.GetString(Body);

    public JsonElement Json => JsonDocument.Parse(Body).RootElement;

    public string? MediaType => ContentHeaders.ContentType?.MediaType;

    /// <summary>The status is as it must be, and the body is JSON of the ordinary kind.</summary>
    public JsonElement AssertJson(HttpStatusCode status)
    {
        Assert.True(Status == status, $"{(int)Status} came instead of {(int)status}: {Text}");
        Assert.Equal("application/json", MediaType);
        return Json;
    }

    /// <summary>
    /// The answer is an error as the contract wants it: problem details (RFC 9457) with a plain sentence.
    /// </summary>
    public JsonElement AssertProblem(HttpStatusCode status)
    {
        Assert.True(Status == status, $"{(int)Status} came instead of {(int)status}: {Text}");
        Assert.Equal("application/problem+json", MediaType);
        var problem = Json;
        Assert.Equal((int)status, problem.GetInt64("status"));
        Assert.NotEmpty(problem.GetString("title"));
        Assert.NotEmpty(problem.GetString("type"));
        Assert.NotEmpty(problem.GetString("detail"));
        Assert.DoesNotContain("   at ", Text, StringComparison.Ordinal);
        Assert.DoesNotContain("Exception", Text, StringComparison.Ordinal);
        return problem;
    }

    /// <summary>The same, with exactly this detail.</summary>
    public JsonElement AssertProblem(HttpStatusCode status, string detail)
    {
        var problem = AssertProblem(status);
        Assert.Equal(detail, problem.GetString("detail"));
        return problem;
    }

    /// <summary>422, with an error for exactly these fields.</summary>
    public JsonElement AssertValidationProblem(params string[] fields)
    {
        var problem = AssertProblem(HttpStatusCode.UnprocessableEntity);
        var errors = problem.GetProperty("errors");
        Assert.Equal(fields.Order(), errors.EnumerateObject().Select(error => error.Name).Order());
        Assert.All(errors.EnumerateObject(), error =>
            Assert.All(error.Value.EnumerateArray(), text => Assert.NotEmpty(text.GetString()!)));
        return problem;
    }

    /// <summary>A refusal that passes says when to come back, in whole seconds.</summary>
    public void AssertRetryAfter() => Assert.True(Headers.RetryAfter?.Delta > TimeSpan.Zero, "Retry-After is missing.");
}

/// <summary>Short calls.</summary>
internal static class ApiClientExtensions
{
    public static Task<ApiResponse> FetchAsync(this HttpClient client, string path) =>
        client.RequestAsync(HttpMethod.Get, path);

    public static Task<ApiResponse> PostAsync(this HttpClient client, string path, object body) =>
        client.RequestAsync(HttpMethod.Post, path, JsonContent.Create(body));

    public static Task<ApiResponse> PostRawAsync(this HttpClient client, string path, string json) =>
        client.RequestAsync(HttpMethod.Post, path, new StringContent(json, Encoding.UTF8, "application/json"));

    public static Task<ApiResponse> PutKeyAsync(this HttpClient client, string key, string value) =>
        client.PostAsync("/keys", new { key, value });

    /// <summary>Writes under an idempotency key.</summary>
    public static Task<ApiResponse> PutKeyAsync(
        this HttpClient client, string key, string value, string idempotencyKey) =>
        client.RequestAsync(
            HttpMethod.Post, "/keys", JsonContent.Create(new { key, value }), idempotencyKey: idempotencyKey);

    /// <summary>Writes as a part of a trace that the client has begun, and sampled.</summary>
    public static Task<ApiResponse> PutKeyTracedAsync(
        this HttpClient client, string key, string value, string traceId) =>
        client.RequestAsync(HttpMethod.Post, "/keys", JsonContent.Create(new { key, value }), traceId: traceId);

    /// <summary>Writes on a condition.</summary>
    /// <param name="header"><c>If-Match</c> or <c>If-None-Match</c>.</param>
    public static Task<ApiResponse> PutKeyIfAsync(
        this HttpClient client, string key, string value, string header, string tags, string? idempotencyKey = null) =>
        client.RequestAsync(
            HttpMethod.Post,
            "/keys",
            JsonContent.Create(new { key, value }),
            idempotencyKey: idempotencyKey,
            header: (header, tags));

    /// <summary>Deletes under an idempotency key.</summary>
    public static Task<ApiResponse> DeleteKeyAsync(this HttpClient client, string key, string idempotencyKey) =>
        client.RequestAsync(HttpMethod.Delete, $"/keys/{Uri.EscapeDataString(key)}", idempotencyKey: idempotencyKey);

    /// <summary>Reads a key that may be any text but a dot segment, which no <see cref="Uri"/> lets through.</summary>
    public static Task<ApiResponse> GetKeyAsync(this HttpClient client, string key) =>
        client.FetchAsync($"/keys/{Uri.EscapeDataString(key)}");

    public static Task<ApiResponse> DeleteKeyAsync(this HttpClient client, string key) =>
        client.RequestAsync(HttpMethod.Delete, $"/keys/{Uri.EscapeDataString(key)}");

    /// <summary>Calls something that administers a node.</summary>
    public static Task<ApiResponse> PostAdminAsync(this HttpClient client, string path, string? secret = null) =>
        client.RequestAsync(HttpMethod.Post, path, secret: secret);

    public static async Task<ApiResponse> RequestAsync(
        this HttpClient client, HttpMethod method, string path, HttpContent? content = null, string? secret = null,
        string? idempotencyKey = null, string? traceId = null, (string Name, string Value)? header = null)
    {
        using var request = new HttpRequestMessage(method, path) { Content = content };
        if (traceId is not null)
        {
            request.Headers.Add("traceparent", $"00-{traceId}-{ActivitySpanId.CreateRandom().ToHexString()}-01");
        }

        if (idempotencyKey is not null)
        {
            Assert.True(request.Headers.TryAddWithoutValidation("Idempotency-Key", idempotencyKey));
        }

        if (header is { } further)
        {
            Assert.True(request.Headers.TryAddWithoutValidation(further.Name, further.Value));
        }

        if (secret is not null)
        {
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", secret);
        }

        using var response = await client.SendAsync(request);
        return new ApiResponse(
            response.StatusCode,
            response.Headers,
            response.Content.Headers,
            await response.Content.ReadAsByteArrayAsync());
    }

    /// <summary>The string under a name; fails when it is absent or of another type.</summary>
    public static string GetString(this JsonElement json, string name) =>
        Member(json, name, JsonValueKind.String).GetString()!;

    /// <summary>The whole number under a name; fails when it is absent or of another type.</summary>
    public static long GetInt64(this JsonElement json, string name) =>
        Member(json, name, JsonValueKind.Number).GetInt64();

    public static bool HasProperty(this JsonElement json, string name) => json.TryGetProperty(name, out _);

    public static IReadOnlyList<string> GetStrings(this JsonElement json, string name) =>
        [.. Member(json, name, JsonValueKind.Array).EnumerateArray().Select(item => item.GetString()!)];

    private static JsonElement Member(JsonElement json, string name, JsonValueKind kind)
    {
        Assert.True(json.TryGetProperty(name, out var member), $"'{name}' is missing in {json}");
        Assert.Equal(kind, member.ValueKind);
        return member;
    }
}
