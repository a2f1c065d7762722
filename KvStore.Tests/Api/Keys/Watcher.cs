using System.Net;
using System.Net.ServerSentEvents;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>A client of the event stream.</summary>
internal sealed class Watcher(HttpResponseMessage response, SseParser<string> parser) : IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(1);

    private readonly IAsyncEnumerator<SseItem<string>> _events = parser.EnumerateAsync().GetAsyncEnumerator();

    /// <summary>The <c>Last-Event-ID</c> that the client would send if it reconnected now.</summary>
    public string LastEventId => parser.LastEventId;

    /// <summary>Creates a client that disconnects when a response is disposed, without draining it for 2 s.</summary>
    public static HttpClient CreateClient(TestNode node) =>
        new(new SocketsHttpHandler { UseProxy = false, ResponseDrainTimeout = TimeSpan.Zero })
        {
            BaseAddress = node.Address,
        };

    public static Task<Watcher> StartAsync(TestNode node, string path, string? lastEventId = null) =>
        StartAsync(node.Client, path, lastEventId);

    public static async Task<Watcher> StartAsync(HttpClient client, string path, string? lastEventId = null)
    {
        // A node notices disconnected watchers asynchronously, so earlier ones may still occupy every slot.
        var response = await Eventually.WaitForAsync(
            SendAsync,
            attempt => attempt.StatusCode != HttpStatusCode.ServiceUnavailable,
            attempt => $"{attempt.StatusCode}",
            "a free watcher slot");
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        Assert.Equal("text/event-stream", response.Content.Headers.ContentType?.MediaType);
        return new Watcher(response, SseParser.Create(await response.Content.ReadAsStreamAsync()));

        async Task<HttpResponseMessage> SendAsync()
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, path);
            if (lastEventId is not null)
            {
                request.Headers.Add("Last-Event-ID", lastEventId);
            }

            return await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        }
    }

    /// <summary>Reads the next event, asserts its type, and returns its data.</summary>
    public async Task<JsonElement> ReadEventAsync(string expectedType)
    {
        Assert.True(await MoveNextAsync(), $"The stream ended before a '{expectedType}' event.");
        Assert.Equal(expectedType, _events.Current.EventType);
        return JsonElement.Parse(_events.Current.Data);
    }

    public async Task AssertEndOfStreamAsync()
    {
        if (await MoveNextAsync())
        {
            Assert.Fail($"Expected the end of the stream, but got {_events.Current.Data}");
        }
    }

    public void Dispose() => response.Dispose();

    private Task<bool> MoveNextAsync() => _events.MoveNextAsync().AsTask().WaitAsync(Timeout);
}
