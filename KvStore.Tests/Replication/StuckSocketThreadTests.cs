using System.Net;
using KvStore.Node.Replication;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Replication;

/// <summary>Tests that a node does not lead while it cannot serve its clients (Rule 13).</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class StuckSocketThreadTests
{
    [LinuxFact("socket threads")]
    public async Task A_leader_with_a_stuck_socket_thread_gives_up_leadership_until_the_thread_recovers()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        var status = cluster.Leader.Services.GetRequiredService<NodeStatus>();
        var recovered = new TaskCompletionSource();
        cluster.Leader.Services.GetRequiredService<SocketThreads>().Post(new BlockingWork(recovered.Task));
        try
        {
            // A thread that stays stuck for much longer would make the watchdog kill the test process.
            await WaitForSuccessorToPassOverLeaderAsync().WaitAsync(TimeSpan.FromSeconds(25));

            Assert.True(status.Current.IsExcluded);
            Assert.Contains("socket thread", status.Current.Problem, StringComparison.Ordinal);
        }
        finally
        {
            recovered.SetResult();
        }

        await cluster.Leader.WaitForHealthAsync(HttpStatusCode.OK);
        await Eventually.IsTrueAsync("the failback", () => Task.FromResult(cluster.Leader.IsLeader));

        async Task WaitForSuccessorToPassOverLeaderAsync()
        {
            await Eventually.IsTrueAsync(
                "another leader", () => Task.FromResult(cluster.Followers.Any(node => node.IsLeader)));
            var loop = cluster.Followers.First(node => node.IsLeader).Services.GetRequiredService<ReplicationLoop>();

            // A failback would start after 2 s on the successor's clock.
            var (term, electedAt) = await loop.QueryAsync(replica => (replica.Raft.Term, replica.Raft.Now));
            var laterTerm = await loop.ReadWhenAsync(
                raft => raft.Now - electedAt > TimeSpan.FromSeconds(3), replica => replica.Raft.Term, default);
            Assert.Equal(term, laterTerm);
        }
    }

    private sealed class BlockingWork(Task released) : IThreadPoolWorkItem
    {
        public void Execute() => released.Wait();
    }
}
