using System.Text;
using KvStore.Node.Http;

namespace KvStore.Tests.Api;

/// <summary>Tests where a request body is parsed.</summary>
public sealed class JsonBodyReaderTests
{
    [Fact]
    public async Task A_very_large_body_is_parsed_on_a_thread_whose_pooled_arrays_end_with_it()
    {
        var body = Encoding.UTF8.GetBytes($$"""{"value":"{{new string('a', 5 << 20)}}"}""");

        var isPoolThread = await new JsonBodyReader().ParseAsync<bool?>(
            body, _ => Thread.CurrentThread.IsThreadPoolThread);

        Assert.False(isPoolThread);
    }
}
