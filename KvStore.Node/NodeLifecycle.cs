using KvStore.Node.Execution;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.ServiceDefaults;

namespace KvStore.Node;

/// <summary>
/// Connects the node to its peers once it listens, and orders its graceful shutdown, during which those connections
/// must stay open.
/// </summary>
internal sealed class NodeLifecycle(
    ReplicationLoop loop,
    ClusterAdmin admin,
    CommandQueue commands,
    ClientConnections clients,
    PeerConnectionManager peers,
    PeerDialer dialer,
    TaskWatcher watcher,
    MessageForwarder? forwarder = null) : IHostedLifecycleService
{
    private static readonly TimeSpan LeadershipTransferTimeout = TimeSpan.FromSeconds(3);

    private Task _connecting = Task.CompletedTask;
    private Task? _handingOver;
    private Task _disconnecting = Task.CompletedTask;

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Starts connecting. The handshake needs this node's own address, which is not known earlier.</summary>
    public Task StartedAsync(CancellationToken cancellationToken)
    {
        _connecting = watcher.WatchAsync(Task.Run(dialer.KeepConnectedAsync, CancellationToken.None));
        return Task.CompletedTask;
    }

    /// <summary>
    /// Makes a leader transfer leadership while clients can still reach it, so that no write fails because of the
    /// shutdown that follows.
    /// </summary>
    public Task HandOverAsync() => _handingOver ??= ResignAsync();

    /// <summary>Begins the shutdown, with <see cref="HandOverAsync"/> unless that has been called.</summary>
    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        await HandOverAsync();

        // Both start here rather than in StopAsync, because the server stops only once all connections are closed.
        _ = clients.CloseAllAsync();
        _disconnecting = DisconnectAsync();
    }

    public async Task StopAsync(CancellationToken cancellationToken) =>
        await _disconnecting.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    private async Task ResignAsync()
    {
        if (await admin.ResignLeadershipAsync(LeadershipTransferTimeout))
        {
            await clients.WaitForWritesToStopAsync();
            await (forwarder?.DrainAsync(LeadershipTransferTimeout) ?? Task.CompletedTask);
        }
    }

    // The writes in flight need the peers to complete, so they are drained first.
    private async Task DisconnectAsync()
    {
        await commands.DrainAsync();
        await loop.InvokeAsync(static replica => replica.Stop());
        await peers.CloseAsync();
        await _connecting;
        await Task.Yield(); // The host joins the loop's thread next, and this might be that thread.
    }
}
