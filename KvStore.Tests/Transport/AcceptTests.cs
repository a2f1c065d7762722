using System.Net;
using KvStore.Node.Listeners;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Transport;

public sealed class AcceptTests
{
    [Fact]
    public async Task A_client_that_cannot_be_accepted_keeps_out_no_other()
    {
        var served = new List<string>();
        List<DefaultConnectionContext> clients = [new("first"), new("unknown"), new("broken"), new("last")];

        await ClientConnections.AcceptAsync(
            new Listener(clients),
            client => served.Add(
                client.ConnectionId != "broken"
                    ? client.ConnectionId
                    : throw new InvalidOperationException("It is gone.")),
            NullLogger.Instance,
            CancellationToken.None);

        Assert.Equal(["first", "last"], served);
    }

    /// <summary>Accepts those clients one after another, without the one that is unknown.</summary>
    private sealed class Listener(List<DefaultConnectionContext> clients) : IConnectionListener
    {
        private int _next;

        public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Loopback, 0);

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            await Task.Yield();
            var client = _next < clients.Count ? clients[_next++] : null;
            return client?.ConnectionId == "unknown" ? throw new IOException("Too many open files") : client;
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => ValueTask.CompletedTask;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
