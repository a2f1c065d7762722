using System.Net;
using System.Net.Http.Headers;
using System.Text.Json;

namespace KvStore.Tests.Harness;

/// <summary>A buffered HTTP response from a node. The assertions return the parsed body for further checks.</summary>
internal sealed record ApiResponse(
    HttpStatusCode Status, HttpResponseHeaders Headers, HttpContentHeaders ContentHeaders, byte[] Body)
{
    public string Text => Encoding.UTF8.GetString(Body);

    public JsonElement Json => JsonDocument.Parse(Body).RootElement;

    public string? MediaType => ContentHeaders.ContentType?.MediaType;

    /// <summary>Asserts a 200 response with a JSON body.</summary>
    public JsonElement AssertOk() => AssertJson(HttpStatusCode.OK);

    /// <summary>Asserts the status code and a plain JSON body, as opposed to problem details.</summary>
    public JsonElement AssertJson(HttpStatusCode status)
    {
        AssertStatus(status);
        Assert.Equal("application/json", MediaType);
        return Json;
    }

    /// <summary>Asserts the status code and complete problem details (RFC 9457) without a stack trace.</summary>
    public JsonElement AssertProblem(HttpStatusCode status)
    {
        AssertStatus(status);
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

    /// <summary>Asserts problem details with the given status code and exactly the given <c>detail</c>.</summary>
    public JsonElement AssertProblem(HttpStatusCode status, string detail)
    {
        var problem = AssertProblem(status);
        Assert.Equal(detail, problem.GetString("detail"));
        return problem;
    }

    /// <summary>Asserts the 404 response for a key that does not exist.</summary>
    public JsonElement AssertKeyNotFound() => AssertProblem(HttpStatusCode.NotFound, "Key not found");

    /// <summary>Asserts a 422 response whose <c>errors</c> name exactly the given fields.</summary>
    public JsonElement AssertValidationProblem(params string[] fields)
    {
        var problem = AssertProblem(HttpStatusCode.UnprocessableEntity);
        var errors = problem.GetProperty("errors");
        Assert.Equal(fields.Order(), errors.GetPropertyNames().Order());
        Assert.All(fields.SelectMany(field => errors.GetStrings(field)), message => Assert.NotEmpty(message));
        return problem;
    }

    /// <summary>Asserts a <c>Retry-After</c> header with a positive number of seconds.</summary>
    public void AssertRetryAfter() => Assert.True(Headers.RetryAfter?.Delta > TimeSpan.Zero, "Retry-After is missing.");

    public override string ToString() => $"{(int)Status} {Text}";

    private void AssertStatus(HttpStatusCode expected) =>
        Assert.True(Status == expected, $"Expected status {(int)expected}, but got {(int)Status}: {Text}");
}
