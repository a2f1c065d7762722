using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>A response received by <see cref="RawHttp"/>.</summary>
/// <param name="Head">The status line and the headers.</param>
internal sealed record RawResponse(HttpStatusCode Status, string Head, string Body)
{
    public JsonElement Json => JsonElement.Parse(Body);

    /// <summary>Asserts a successful read of the given key and value.</summary>
    public void AssertKeyValue(string key, string value)
    {
        Assert.True(
            Status == HttpStatusCode.OK,
            $"Expected status 200 for {JsonSerializer.Serialize(key)}, but got {(int)Status}: {Body}");
        Assert.Equal(key, Json.GetString("key"));
        Assert.Equal(value, Json.GetString("value"));
    }

    /// <summary>Asserts problem details with the given status code and start of <c>detail</c>.</summary>
    public void AssertProblem(HttpStatusCode status, string detailPrefix)
    {
        Assert.Equal(status, Status);
        Assert.Contains("application/problem+json", Head, StringComparison.Ordinal);
        Assert.StartsWith(detailPrefix, Json.GetString("detail"), StringComparison.Ordinal);
    }

    /// <summary>Asserts the 404 response for a key that does not exist.</summary>
    public void AssertKeyNotFound() => AssertProblem(HttpStatusCode.NotFound, "Key not found");
}
