using System.Net;
using KvStore.Node.Listeners;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Transport;

/// <summary>Tests that the accept loop survives failures.</summary>
public sealed class AcceptTests
{
    private const string FailsToAccept = "fails to accept";
    private const string FailsToServe = "fails to serve";

    [Fact]
    public async Task A_failure_to_accept_or_serve_one_client_does_not_affect_later_clients()
    {
        var served = new List<string>();
        var listener = new FakeListener([new("first"), new(FailsToAccept), new(FailsToServe), new("last")]);

        await new MultiAddressListener([listener]).AcceptAsync(Serve, NullLogger.Instance, CancellationToken.None);

        Assert.Equal(["first", "last"], served);

        void Serve(ConnectionContext client)
        {
            if (client.ConnectionId == FailsToServe)
            {
                throw new InvalidOperationException("The client has disconnected.");
            }

            served.Add(client.ConnectionId);
        }
    }

    /// <summary>Returns the given connections in order, and then reports that it is closed.</summary>
    private sealed class FakeListener(List<DefaultConnectionContext> clients) : IConnectionListener
    {
        private int _next;

        public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Loopback, 0);

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            await Task.Yield();
            var client = _next < clients.Count ? clients[_next++] : null;
            return client?.ConnectionId == FailsToAccept ? throw new IOException("Too many open files") : client;
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => ValueTask.CompletedTask;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
