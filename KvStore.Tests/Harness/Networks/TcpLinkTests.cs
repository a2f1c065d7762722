using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>Checks that each <see cref="LinkFault"/> has the effect that the crash tests rely on.</summary>
public sealed class TcpLinkTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);

    private readonly TcpListener _server = new(IPAddress.Loopback, 0);
    private readonly List<Socket> _sockets = [];
    private TcpLink? _link;

    private TcpLink Link => _link ?? throw new InvalidOperationException("There is no link yet.");

    public ValueTask InitializeAsync()
    {
        _server.Start();
        _link = new TcpLink(new Uri($"http://{_server.LocalEndpoint}"));
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        await Link.DisposeAsync();
        _sockets.ForEach(socket => socket.Dispose());
        _server.Dispose();
    }

    [Fact]
    public async Task A_healthy_link_forwards_bytes_and_end_of_stream_in_both_directions()
    {
        var (client, server) = await ConnectAsync();

        await SendAsync(client, "request");
        Assert.Equal("request", await ReceiveAsync(server));
        await SendAsync(server, "response");
        Assert.Equal("response", await ReceiveAsync(client));
        client.Shutdown(SocketShutdown.Send);
        Assert.Equal("", await ReceiveAsync(server));
        server.Shutdown(SocketShutdown.Send);
        Assert.Equal("", await ReceiveAsync(client));
    }

    [Fact]
    public async Task Held_requests_arrive_when_the_link_is_healed_and_responses_pass_meanwhile()
    {
        var (client, server) = await ConnectAsync();
        Link.Break(LinkFault.HeldRequests);
        await SendAsync(client, "request");
        var request = ReceiveAsync(server);

        await SendAsync(server, "response");
        Assert.Equal("response", await ReceiveAsync(client));
        Assert.False(request.IsCompleted);

        Link.Heal();
        Assert.Equal("request", await request);
    }

    [Fact]
    public async Task Held_responses_arrive_when_the_link_is_healed_and_requests_pass_meanwhile()
    {
        var (client, server) = await ConnectAsync();
        Link.Break(LinkFault.HeldResponses);
        await SendAsync(server, "response");
        var response = ReceiveAsync(client);

        await SendAsync(client, "request");
        Assert.Equal("request", await ReceiveAsync(server));
        Assert.False(response.IsCompleted);

        Link.Heal();
        Assert.Equal("response", await response);
    }

    [Fact]
    public async Task Bytes_held_by_a_black_hole_arrive_even_after_the_sender_has_closed()
    {
        var (client, server) = await ConnectAsync();
        Link.Break(LinkFault.BlackHole);
        await SendAsync(client, "late");
        client.Dispose();
        var late = ReceiveAsync(server);

        // A second connection appears to succeed, but its bytes are held back too.
        var other = await ConnectClientAsync();
        await SendAsync(other, "other");
        Assert.False(late.IsCompleted);

        Link.Heal();
        Assert.Equal("late", await late);
        Assert.Equal("", await ReceiveAsync(server));
        Assert.Equal("other", await ReceiveAsync(await AcceptAsync()));
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Resets)]
    public async Task A_reset_fault_resets_existing_and_new_connections_until_it_is_healed()
    {
        var (client, server) = await ConnectAsync();

        Link.Break(LinkFault.Reset);

        await AssertResetAsync(() => ReceiveAsync(client));
        await AssertResetAsync(() => ReceiveAsync(server));
        await AssertResetAsync(ConnectAndReceiveAsync);
        Link.Heal();
        (client, server) = await ConnectAsync();
        await SendAsync(client, "healed");
        Assert.Equal("healed", await ReceiveAsync(server));
    }

    [Fact]
    public async Task The_connection_is_reset_when_the_server_is_down()
    {
        _server.Stop();

        await AssertResetAsync(ConnectAndReceiveAsync);
    }

    private async Task<(Socket Client, Socket Server)> ConnectAsync() =>
        (await ConnectClientAsync(), await AcceptAsync());

    private async Task<Socket> ConnectClientAsync()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        _sockets.Add(socket);
        await socket.ConnectAsync(Link.Address.Host, Link.Address.Port).WaitAsync(Deadline);
        return socket;
    }

    private async Task<string> ConnectAndReceiveAsync() => await ReceiveAsync(await ConnectClientAsync());

    private async Task<Socket> AcceptAsync()
    {
        var socket = await _server.AcceptSocketAsync().WaitAsync(Deadline);
        _sockets.Add(socket);
        return socket;
    }

    private static async Task SendAsync(Socket socket, string text) =>
        await socket.SendAsync(Encoding.UTF8.GetBytes(text));

    private static async Task<string> ReceiveAsync(Socket socket)
    {
        var buffer = new byte[100];
        return Encoding.UTF8.GetString(buffer, 0, await socket.ReceiveAsync(buffer).WaitAsync(Deadline));
    }

    private static async Task AssertResetAsync(Func<Task<string>> use) =>
        Assert.Equal(SocketError.ConnectionReset, (await Assert.ThrowsAsync<SocketException>(use)).SocketErrorCode);
}
