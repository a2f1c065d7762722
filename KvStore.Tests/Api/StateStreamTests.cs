using System.Net;
using System.Net.Sockets;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>
/// <c>GET /keys</c> and <c>GET /state</c> of a store that no socket buffer holds: one consistent view, a bounded number
/// at a time, and never a copy of the store in memory.
/// </summary>
public sealed class StateStreamTests : IAsyncLifetime
{
    private const int KeyCount = 40;

    private static readonly string Value = new('v', 500_000);

    private readonly TestCluster _cluster = new();

    [Fact]
    public async Task A_stream_shows_one_view_however_slowly_it_is_read()
    {
        using var stream = await SlowReader.StartAsync(_cluster.Leader.Address, "/state");

        (await _cluster.Client.PutKeyAsync("k39", "overwritten")).AssertJson(HttpStatusCode.OK);
        (await _cluster.Client.DeleteKeyAsync("k38")).AssertJson(HttpStatusCode.OK);
        (await _cluster.Client.PutKeyAsync("z new", "v")).AssertJson(HttpStatusCode.OK);

        var state = await stream.ReadJsonAsync();
        Assert.Equal(KeyCount, state.GetInt64("keys_count"));
        Assert.All(
            state.GetProperty("store").EnumerateObject(), member => Assert.Equal(Value, member.Value.GetString()));
        Assert.Equal(Enumerable.Range(0, KeyCount).Select(i => $"k{i:D2}"),
            state.GetProperty("store").EnumerateObject().Select(member => member.Name));
        Assert.Equal(Enumerable.Range(0, KeyCount).Select(i => $"k{i:D2}"),
            state.GetProperty("versions").EnumerateObject().Select(member => member.Name));
        Assert.Equal(
            "overwritten", (await _cluster.Client.GetKeyAsync("k39")).AssertJson(HttpStatusCode.OK).GetString("value"));
    }

    [Fact]
    public async Task A_third_stream_is_503_with_Retry_After_until_one_of_two_ends_and_who_does_not_read_loses_the_place()
    {
        var node = _cluster.Leader;
        var first = await SlowReader.StartAsync(node.Address, "/state");
        using var second = await SlowReader.StartAsync(node.Address, "/state");

        foreach (var path in (string[])["/state", "/keys"])
        {
            var refused = await node.Client.FetchAsync(path);
            refused.AssertProblem(HttpStatusCode.ServiceUnavailable);
            refused.AssertRetryAfter();
        }

        first.Dispose();
        await Eventually.IsTrueAsync("the place of a client that went away is free again", async () =>
            (await node.Client.FetchAsync("/keys")).Status == HttpStatusCode.OK);

        using var third = await SlowReader.StartAsync(node.Address, "/state");
        await Eventually.IsTrueAsync("the places of clients that do not read are free again", async () =>
            (await node.Client.FetchAsync("/keys")).Status == HttpStatusCode.OK);
    }

    public async Task InitializeAsync()
    {
        await _cluster.InitializeAsync();
        for (var i = 0; i < KeyCount; i++)
        {
            (await _cluster.Client.PutKeyAsync($"k{i:D2}", Value)).AssertJson(HttpStatusCode.OK);
        }
    }

    public Task DisposeAsync() => _cluster.DisposeAsync();

    // Reads the head of the answer and nothing more until it is told to.
    private sealed class SlowReader : IDisposable
    {
        private readonly Socket _socket =
            new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 128 << 10 };

        public static async Task<SlowReader> StartAsync(Uri address, string path)
        {
            var reader = new SlowReader();
            await reader._socket.ConnectAsync(IPAddress.Parse(address.Host), address.Port);
            await reader._socket.SendAsync(
                Encoding.ASCII.GetBytes($"GET {path} HTTP/1.0\r\nHost: {address.Authority}\r\n\r\n"));
            var head = new StringBuilder();
            var one = new byte[1];
            while (!head.ToString().EndsWith("\r\n\r\n", StringComparison.Ordinal))
            {
                Assert.Equal(1, await reader._socket.ReceiveAsync(one));
                head.Append((char)one[0]);
            }

            Assert.StartsWith("HTTP/1.1 200", head.ToString(), StringComparison.Ordinal);
            return reader;
        }

        public async Task<JsonElement> ReadJsonAsync()
        {
            await using var stream = new NetworkStream(_socket);
            using var body = new MemoryStream();
            await stream.CopyToAsync(body);
            return JsonDocument.Parse(body.ToArray()).RootElement;
        }

        public void Dispose() => _socket.Dispose();
    }
}
