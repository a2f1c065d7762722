using System.Text;
using KvStore.Node.Http;

namespace KvStore.Tests.Api;

/// <summary>Tests where a request body is parsed, and how much memory that takes.</summary>
public sealed class JsonBodyTests
{
    [Fact]
    public async Task A_very_large_body_is_parsed_on_a_thread_whose_pooled_arrays_end_with_it()
    {
        var body = Encoding.UTF8.GetBytes($$"""{"value":"{{new string('a', 5 << 20)}}"}""");

        var parsed = await JsonBody.ParseAsync<Probe>(body, endpoint: null);

        Assert.False(parsed!.IsOnPoolThread);
    }

    // A request is charged for three copies: the body, its values and their log entry.
    [Theory]
    [InlineData(10, 50_000)]
    [InlineData(1_000, 10)]
    public async Task A_batch_is_parsed_into_one_copy_of_its_keys_and_values(int keyBytes, int valueBytes)
    {
        var item = $$"""{"key":"{{new string('k', keyBytes)}}","value":"{{new string('v', valueBytes)}}"}""";
        var items = Enumerable.Repeat(item, 900_000 / item.Length);
        var body = Encoding.UTF8.GetBytes($$"""{"writes":[{{string.Join(',', items)}}]}""");
        await JsonBody.ParseAsync<BatchBody>(body, endpoint: null); // The first call also builds the metadata.

        var before = GC.GetAllocatedBytesForCurrentThread();
        await JsonBody.ParseAsync<BatchBody>(body, endpoint: null);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, body.Length * 0.9, body.Length * 1.5);
    }

    private sealed record Probe(string Value)
    {
        public bool IsOnPoolThread { get; } = Thread.CurrentThread.IsThreadPoolThread;
    }
}
