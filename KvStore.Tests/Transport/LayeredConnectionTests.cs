using System.IO.Pipelines;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Tests.Transport;

/// <summary>Tests a connection over TLS, with pipes in place of a socket.</summary>
public sealed class LayeredConnectionTests
{
    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task A_long_turn_takes_many_TLS_records()
    {
        using var authority = new TestCertificateAuthority("authority");
        var file = authority.IssueNodeSettings("127.0.0.1")["TLS_CERT_FILE"];
        using var ephemeral = X509Certificate2.CreateFromPemFile(file); // TLS on Windows cannot use such a key.
        using var certificate = X509CertificateLoader.LoadPkcs12(ephemeral.Export(X509ContentType.Pkcs12), null);
        var unlimited = new PipeOptions(pauseWriterThreshold: 0);
        Pipe requests = new(unlimited), replies = new(unlimited);
        var inner = new DefaultConnectionContext { Transport = new DuplexPipe(requests.Reader, replies.Writer) };
        inner.Features.Set(UnlimitedMemory.OpenAccount());
        using var turns = new SemaphoreSlim(1);
        var context = SslStreamCertificateContext.Create(certificate, additionalCertificates: null, offline: true);
        var server = new LayeredConnection(inner, context, maxUnsentBytes: 1 << 10, turns);
        server.SetTurnBytes(256 << 10);
        var outer = new DefaultConnectionContext { Transport = new DuplexPipe(replies.Reader, requests.Writer) };
        await using var client = new SslStream(new ConnectionStream(outer), leaveInnerStreamOpen: true);
        await client.AuthenticateAsClientAsync(authority.CreateClientOptions("127.0.0.1"), TestRun.Token);
        var sent = new byte[1 << 20]; // 64 records.
        new Random(1).NextBytes(sent);

        await client.WriteAsync(sent, TestRun.Token);
        await requests.Writer.CompleteAsync();
        using var received = new MemoryStream();
        await server.Input.CopyToAsync(received, TestRun.Token);

        Assert.Equal(sent, received.ToArray());
        Assert.InRange(((SocketReader)server.Input).TurnCount, 4, 16);
        await server.DisposeAsync();
    }

    private sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
