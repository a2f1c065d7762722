using System.Buffers;
using System.Diagnostics.Metrics;
using System.IO.Pipelines;
using System.Net;
using KvStore.Node.Peers;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Tests.Transport;

public sealed class UpgradeTests
{
    [Fact]
    public async Task The_bytes_that_arrive_with_the_response_to_an_upgrade_stay_on_the_connection()
    {
        var (incoming, outgoing) = (new Pipe(), new Pipe());
        await using var stream = new ConnectionStream(new Connection
        {
            Transport = new DuplexPipe(incoming.Reader, outgoing.Writer),
        });
        var pipe = TcpStreams.PrepareUpgrade(stream)!;
        using var request = new HttpRequestMessage(HttpMethod.Get, "http://peer/replicate");
        await incoming.Writer.WriteAsync(
            "HTTP/1.1 101 OK\r\nUpgrade: raft\r\n\r\nfirst\nmessage"u8.ToArray(), TestRun.Token);
        await incoming.Writer.CompleteAsync();

        using var response = await NodeHttpClient.SendAsync(request, stream, CancellationToken.None);

        Assert.Equal(HttpStatusCode.SwitchingProtocols, response.StatusCode);
        Assert.Equal("first\nmessage"u8.ToArray(), (await pipe.Input.ReadAsync(TestRun.Token)).Buffer.ToArray());
    }

    [Fact]
    public async Task A_request_to_a_peer_leaves_no_instruments_behind()
    {
        var published = new AsyncLocal<List<string>>(); // Other tests publish instruments meanwhile.
        using var listener = new MeterListener { InstrumentPublished = (added, _) => published.Value?.Add(added.Name) };
        listener.Start();
        published.Value = [];
        using var request = new HttpRequestMessage(HttpMethod.Get, "http://peer/replicate");

        await Assert.ThrowsAsync<HttpRequestException>(
            () => NodeHttpClient.SendAsync(request, Stream.Null, TestRun.Token));

        Assert.Empty(published.Value);
    }

    private sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;

    // The base class aborts on the thread pool, which throws there if it has been disposed meanwhile.
    private sealed class Connection : DefaultConnectionContext
    {
        public override void Abort(ConnectionAbortedException abortReason)
        {
        }
    }
}
