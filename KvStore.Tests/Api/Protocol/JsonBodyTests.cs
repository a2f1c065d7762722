using System.Text;
using KvStore.Node.Http;

namespace KvStore.Tests.Api;

/// <summary>Tests where a request body is parsed.</summary>
public sealed class JsonBodyTests
{
    [Fact]
    public async Task A_very_large_body_is_parsed_on_a_thread_whose_pooled_arrays_end_with_it()
    {
        var body = Encoding.UTF8.GetBytes($$"""{"value":"{{new string('a', 5 << 20)}}"}""");

        var parsed = await JsonBody.ParseAsync<Probe>(body, endpoint: null);

        Assert.False(parsed!.IsOnPoolThread);
    }

    private sealed record Probe(string Value)
    {
        public bool IsOnPoolThread { get; } = Thread.CurrentThread.IsThreadPoolThread;
    }
}
