using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Node.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Api;

/// <summary>
/// <c>GET /keys</c> and <c>GET /state</c> on a store that is larger than the socket buffers, so that a client that does
/// not read keeps its response in progress.
/// </summary>
public sealed class StateStreamTests : IAsyncLifetime
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 40).Select(i => $"k{i:D2}")];
    private static readonly string Value = new('v', 500_000);

    // Drives the stall timeout, so that a stalled client is disconnected only when a test advances the time.
    private readonly FakeTimeProvider _time = new();
    private readonly TestCluster _cluster;

    public StateStreamTests() => _cluster = new TestCluster
    {
        Size = 2,
        ConfigureLeaderServices = services =>
            services.AddSingleton(provider => ActivatorUtilities.CreateInstance<StateStreamer>(provider, _time)),
    };

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        foreach (var key in Keys)
        {
            (await _cluster.Client.PutKeyAsync(key, Value)).AssertOk();
        }
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_stream_is_unaffected_by_writes_that_happen_while_it_is_read()
    {
        using var client = await StalledClient.RequestStateAsync(_cluster.Leader.Address);

        (await _cluster.Client.PutKeyAsync("k39", "overwritten")).AssertOk();
        (await _cluster.Client.DeleteKeyAsync("k38")).AssertOk();
        (await _cluster.Client.PutKeyAsync("z new", "v")).AssertOk();

        var state = await client.ReadBodyAsync();
        var store = state.GetProperty("store");
        Assert.Equal(Keys.Length, state.GetInt64("keys_count"));
        Assert.Equal(Keys, store.GetPropertyNames());
        Assert.Equal(Keys, state.GetProperty("versions").GetPropertyNames());
        Assert.All(Keys, key => Assert.Equal(Value, store.GetString(key)));
        Assert.Equal("overwritten", await _cluster.Client.GetValueAsync("k39"));
    }

    [Fact]
    public async Task A_third_concurrent_stream_is_503_until_a_client_disconnects_or_stalls_too_long()
    {
        var address = _cluster.Leader.Address;
        using var first = await StalledClient.RequestStateAsync(address);
        using var second = await StalledClient.RequestStateAsync(address);
        await AssertNoFreeSlotAsync("/state");
        await AssertNoFreeSlotAsync("/keys");

        first.Dispose();
        await Eventually.IsTrueAsync("the disconnected client's slot to be released", HasFreeSlotAsync);

        using var third = await StalledClient.RequestStateAsync(address);
        await AssertNoFreeSlotAsync("/keys");
        await Eventually.IsTrueAsync("a stalled client's slot to be released", () =>
        {
            _time.Advance(StreamingResponse.StallTimeout);
            return HasFreeSlotAsync();
        });
    }

    private async Task<bool> HasFreeSlotAsync() =>
        (await _cluster.Client.FetchAsync("/keys")).Status == HttpStatusCode.OK;

    private async Task AssertNoFreeSlotAsync(string path)
    {
        var response = await _cluster.Client.FetchAsync(path);
        response.AssertProblem(HttpStatusCode.ServiceUnavailable);
        response.AssertRetryAfter();
    }

    /// <summary>A client that reads the response headers and then stops reading.</summary>
    private sealed class StalledClient : IDisposable
    {
        private readonly Socket _socket =
            new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 128 << 10 };

        public static async Task<StalledClient> RequestStateAsync(Uri address)
        {
            var client = new StalledClient();
            await client._socket.ConnectAsync(IPAddress.Parse(address.Host), address.Port);

            // An HTTP/1.0 response is not chunked: its body is everything up to the end of the connection.
            var request = $"GET /state HTTP/1.0\r\nHost: {address.Authority}\r\n\r\n";
            await client._socket.SendAsync(Encoding.ASCII.GetBytes(request));

            var head = "";
            var buffer = new byte[1];
            while (!head.EndsWith("\r\n\r\n", StringComparison.Ordinal))
            {
                Assert.Equal(1, await client._socket.ReceiveAsync(buffer));
                head += (char)buffer[0];
            }

            Assert.StartsWith("HTTP/1.1 200", head, StringComparison.Ordinal);
            return client;
        }

        public async Task<JsonElement> ReadBodyAsync()
        {
            await using var stream = new NetworkStream(_socket);
            using var body = new MemoryStream();
            await stream.CopyToAsync(body);
            return JsonDocument.Parse(body.ToArray()).RootElement;
        }

        public void Dispose() => _socket.Dispose();
    }
}
