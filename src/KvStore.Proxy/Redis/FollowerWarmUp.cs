using System.Net;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// Offers each follower's process one empty session, which it turns down. It has then run the code with which it will
/// take over the sessions as the leader. Otherwise clients would wait while that code is compiled.
/// </summary>
internal sealed class FollowerWarmUp(LeaderTracker tracker, NodeTunnels tunnels, TimeProvider time)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <summary>Warms up the followers as they appear, until the proxy stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        await foreach (var follower in tracker.NewFollowers.ReadAllAsync(stopping))
        {
            using var done = new LinkedTimeout(time, stopping);
            done.CancelAfter(Timeout);

            // A failure costs only time, and is reported if it recurs when the node leads.
            await OfferAsync(new Upstream(follower, done.Token)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await done.CancelAsync(); // Closes the tunnel.
        }
    }

    private async Task OfferAsync(Upstream node)
    {
        var tunnel = await tunnels.GetAnyAsync(node).WaitAsync(node.Retired);
        await using var connection = new NodeConnection(node, tunnel.Open());
        await using var timeout = node.Retired.Register(connection.Stream.Abort);
        var attempt = new AttemptHistory().StartAttempt(node, afterIndex: 0);
        new RelayHandshake(ClientId: 0, new IPEndPoint(IPAddress.Any, 0), attempt).WriteTo(connection.Stream.Output);
        await connection.Stream.Output.FlushAsync();
        await connection.Stream.Input.ReadAsync();
    }
}
