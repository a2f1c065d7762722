using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>
/// The size limits of 1,024 bytes for a key and 1 MiB for a value, counted in UTF-8 after JSON unescaping.
/// </summary>
public sealed class SizeLimitTests(TwoNodeCluster fixture) : IClassFixture<TwoNodeCluster>
{
    private const int MiB = 1 << 20;

    private readonly TestCluster _cluster = fixture.Nodes;

    public static TheoryData<string> LongestKeys =>
        [Repeat("k", 1024), Repeat("é", 512), Repeat("€", 341) + "k", Repeat("😀", 256)];

    public static TheoryData<string, int> LargestValues =>
        new() { { "a", MiB }, { "é", MiB / 2 }, { "😀", MiB / 4 } };

    [Theory]
    [MemberData(nameof(LongestKeys))]
    public async Task A_key_of_1024_bytes_can_be_written_and_read_everywhere(string key)
    {
        Assert.Equal(1024, Encoding.UTF8.GetByteCount(key));

        (await _cluster.Client.PutKeyAsync(key, "v")).AssertOk();

        await _cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in _cluster.Nodes)
        {
            Assert.Equal(key, (await node.Client.GetKeyAsync(key)).AssertOk().GetString("key"));
        }

        (await _cluster.Client.DeleteKeyAsync(key)).AssertOk();
    }

    [Theory]
    [MemberData(nameof(LongestKeys))]
    public async Task A_key_of_1025_bytes_is_422_and_the_detail_states_the_limit_and_the_size(string longest)
    {
        var key = longest + "x";

        var detail = (await _cluster.Client.PutKeyAsync(key, "v")).AssertValidationProblem("key").GetString("detail");

        Assert.Contains("1024", detail, StringComparison.Ordinal);
        Assert.Contains("1025", detail, StringComparison.Ordinal);
        (await _cluster.Client.GetKeyAsync(key)).AssertKeyNotFound();
        (await _cluster.Client.DeleteKeyAsync(key)).AssertKeyNotFound();
    }

    [Theory]
    [MemberData(nameof(LargestValues))]
    public async Task A_value_of_1_MiB_can_be_written_and_read(string text, int times)
    {
        var value = Repeat(text, times);

        Assert.Equal(value, (await _cluster.Client.PutKeyAsync("large", value)).AssertOk().GetString("value"));

        Assert.Equal(value, await _cluster.Client.GetValueAsync("large"));
    }

    [Fact]
    public async Task The_largest_key_and_value_are_accepted_with_every_byte_escaped()
    {
        var body = $$"""{"key":"{{Repeat("\\u006b", 1024)}}","value":"{{Repeat("\\u0061", MiB)}}"}""";

        (await _cluster.Client.PostRawAsync("/keys", body)).AssertOk();

        Assert.Equal(Repeat("a", MiB), await _cluster.Client.GetValueAsync(Repeat("k", 1024)));
    }

    [Theory]
    [MemberData(nameof(LargestValues))]
    public async Task A_value_over_1_MiB_is_413_and_the_detail_states_the_limit_and_the_size(string text, int times)
    {
        var lastIndex = await _cluster.GetLastIndexAsync();

        var response = await _cluster.Client.PutKeyAsync("too large", Repeat(text, times) + "x");

        var problem = response.AssertProblem(HttpStatusCode.RequestEntityTooLarge);
        Assert.Contains($"{MiB}", problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Contains($"{MiB + 1}", problem.GetString("detail"), StringComparison.Ordinal);
        Assert.True(problem.GetProperty("errors").HasProperty("value"));
        Assert.Equal(lastIndex, await _cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task An_oversized_body_is_413_with_or_without_a_Content_Length()
    {
        var lastIndex = await _cluster.GetLastIndexAsync();
        var body = JsonSerializer.SerializeToUtf8Bytes(new { key = "huge", value = Repeat("a", 9 * MiB) });
        foreach (var chunked in (bool[])[false, true])
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, "/keys")
            {
                Content = new ByteArrayContent(body) { Headers = { ContentType = new("application/json") } },
                Headers = { TransferEncodingChunked = chunked, ExpectContinue = true },
            };

            var response = await _cluster.Client.RequestAsync(request);

            var problem = response.AssertProblem(HttpStatusCode.RequestEntityTooLarge);
            Assert.Contains($"{MiB}", problem.GetString("detail"), StringComparison.Ordinal);
        }

        Assert.Equal(lastIndex, await _cluster.GetLastIndexAsync());
    }

    // Many clients read the response only after sending the whole body, and would otherwise see a connection reset.
    [Fact]
    public async Task A_client_that_sends_an_oversized_body_completely_gets_the_413_and_keeps_its_connection()
    {
        const int Length = 9 * MiB;
        var head = $"POST /keys HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: {Length}";
        var nextRequest = "GET /alive HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        var requests = Encoding.ASCII.GetBytes($"{head}\r\n\r\n{Repeat("a", Length)}{nextRequest}");

        var responses = Encoding.ASCII.GetString(await RawHttp.ExchangeAsync(_cluster.Leader.Address, requests));

        Assert.StartsWith("HTTP/1.1 413 ", responses, StringComparison.Ordinal);
        Assert.Contains($"is {Length} bytes", responses, StringComparison.Ordinal);
        Assert.Contains("HTTP/1.1 200 OK", responses, StringComparison.Ordinal);
    }

    private static string Repeat(string text, int times) =>
        new StringBuilder(text.Length * times).Insert(0, text, times).ToString();
}
