using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Invalid bodies for <c>POST /keys</c>: each is a 422 that names the field, and writes nothing.</summary>
[Collection(SharedCluster.Name)]
public sealed class InvalidWriteTests(TestCluster cluster)
{
    [Theory]
    [InlineData("""{"value":"v"}""", "key")]
    [InlineData("""{"key":"bad"}""", "value")]
    [InlineData("""{}""", "key", "value")]
    [InlineData("""{"key":null,"value":"v"}""", "key")]
    [InlineData("""{"key":"bad","value":null}""", "value")]
    [InlineData("""{"key":null,"value":null}""", "key", "value")]
    [InlineData("""{"key":1,"value":"v"}""", "key")]
    [InlineData("""{"key":"bad","value":1}""", "value")]
    [InlineData("""{"key":"bad","value":true}""", "value")]
    [InlineData("""{"key":"bad","value":["v"]}""", "value")]
    [InlineData("""{"key":{"bad":1},"value":"v"}""", "key")]
    [InlineData("""{"key":"bad","value":{}}""", "value")]
    [InlineData("""{"Key":"bad","Value":"v"}""", "Key")]
    [InlineData("""{"key":"","value":"v"}""", "key")]
    [InlineData("""{"key":"bad\u0000key","value":"v"}""", "key")]
    [InlineData("""{"key":"bad\ud83d","value":"v"}""", "key")]
    [InlineData("""{"key":"bad\udca9\ud83d","value":"v"}""", "key")]
    [InlineData("""{"key":"bad","value":"\ude00"}""", "value")]
    [InlineData("""{"key":"bad","value":"v","\ud800":1}""", "body")]
    [InlineData("""{"\ud800":1,"key":"bad","value":"v"}""", "body")]
    [InlineData("""{"value":"v","\udc00":1}""", "body")]
    public Task A_field_that_is_missing_or_not_valid_text_is_named(string body, params string[] fields) =>
        AssertRejectedAsync(new StringContent(body, Encoding.UTF8, "application/json"), fields);

    [Theory]
    [InlineData("")]
    [InlineData(" ")]
    [InlineData("null")]
    [InlineData("true")]
    [InlineData("\"key\"")]
    [InlineData("""["bad","v"]""")]
    [InlineData("""[{"key":"bad","value":"v"}]""")]
    [InlineData("""{"key":"bad","value":"v"}}""")]
    [InlineData("""{"key":"bad","value":"v",}""")]
    [InlineData("""{"key":"bad","value":"v" """)]
    [InlineData("""{"key":"bad" /* comment */,"value":"v"}""")]
    [InlineData("""{'key':'bad','value':'v'}""")]
    [InlineData("key=bad&value=v")]
    public Task A_body_that_is_not_a_JSON_object_is_rejected(string body) =>
        AssertRejectedAsync(new StringContent(body, Encoding.UTF8, "application/json"), "body");

    [Theory]
    [InlineData(65)]
    [InlineData(100_000)]
    public async Task A_body_that_is_nested_too_deeply_is_rejected(int depth)
    {
        var nested = $"{new string('[', depth)}{new string(']', depth)}";

        await AssertRejectedAsync(new StringContent(nested, Encoding.UTF8, "application/json"), "body");
        await AssertRejectedAsync(
            new StringContent($$"""{"key":"bad","value":"v","x":{{nested}}}""", Encoding.UTF8, "application/json"),
            "body");
    }

    [Fact]
    public Task A_missing_body_is_rejected() => AssertRejectedAsync(null, "body");

    [Theory]
    [InlineData("text/plain")]
    [InlineData("application/x-www-form-urlencoded")]
    [InlineData("multipart/form-data; boundary=x")]
    [InlineData("not a content type")]
    [InlineData("application/json; charset=utf-16")]
    [InlineData("application/json; charset=\"UTF-16LE\"")]
    public Task A_content_type_other_than_JSON_in_UTF8_is_rejected(string contentType)
    {
        var content = new ByteArrayContent("""{"key":"bad","value":"v"}"""u8.ToArray());
        content.Headers.TryAddWithoutValidation("Content-Type", contentType);
        return AssertRejectedAsync(content, "body");
    }

    [Fact]
    public Task A_compressed_body_is_rejected()
    {
        var content = new ByteArrayContent("""{"key":"bad","value":"v"}"""u8.ToArray());
        content.Headers.ContentType = new("application/json");
        content.Headers.ContentEncoding.Add("gzip");
        return AssertRejectedAsync(content, "body");
    }

    // Browsers send such a request without a CORS preflight, unlike one with application/json.
    [Theory]
    [InlineData("http://elsewhere.example", HttpStatusCode.MisdirectedRequest)]
    [InlineData(null, HttpStatusCode.UnprocessableEntity)]
    public async Task A_browsers_request_without_a_content_type_is_rejected(string? origin, HttpStatusCode expected)
    {
        using var content = new ByteArrayContent("""{"key":"bad","value":"v"}"""u8.ToArray());
        using var request = new HttpRequestMessage(HttpMethod.Post, "/keys") { Content = content };
        request.Headers.Add("Origin", origin ?? cluster.Leader.Url);

        using var response = await cluster.Client.SendAsync(request, TestRun.Token);

        Assert.Equal(expected, response.StatusCode);
        (await cluster.Client.GetKeyAsync("bad")).AssertKeyNotFound();
    }

    [Theory]
    [InlineData("""{"value":"v"}""", "missing")]
    [InlineData("""{"key":null,"value":"v"}""", "null")]
    [InlineData("""[1]""", "an array")]
    public async Task The_detail_describes_what_was_sent(string body, string expected)
    {
        var response = await cluster.Client.PostRawAsync("/keys", body);

        var problem = response.AssertProblem(HttpStatusCode.UnprocessableEntity);
        Assert.Contains(expected, problem.GetString("detail"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("key")]
    [InlineData("value")]
    public Task Invalid_UTF8_is_rejected(string field)
    {
        var bytes = Encoding.UTF8.GetBytes(
            field == "key" ? """{"key":"bad#","value":"v"}""" : """{"key":"bad","value":"v#"}""");
        bytes[bytes.IndexOf((byte)'#')] = 0xFF;
        return AssertRejectedAsync(
            new ByteArrayContent(bytes) { Headers = { ContentType = new("application/json") } }, field);
    }

    private async Task AssertRejectedAsync(HttpContent? content, params string[] fields)
    {
        var lastIndex = await cluster.GetLastIndexAsync();

        var response = await cluster.Client.RequestAsync(HttpMethod.Post, "/keys", content);

        var problem = response.AssertValidationProblem(fields);
        Assert.False(problem.HasProperty("outcome"));
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
        (await cluster.Client.GetKeyAsync("bad")).AssertKeyNotFound();
    }
}
