using System.Collections.Concurrent;

namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// Partitions the leader from some of its followers, while clients can still reach every node. The tests mostly wait,
/// so each one runs both <see cref="PartitionMode"/>s at once, on two clusters.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class PartialPartitionTests(ITestOutputHelper output)
{
    // The bound of the Availability guarantee in docs/architecture.md.
    private static readonly TimeSpan MaxOutage = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(5);

    [Fact]
    public Task A_leader_that_reaches_only_two_followers_is_replaced_by_a_stable_one_within_10_seconds() =>
        Task.WhenAll(
            AssertLeaderIsReplacedAsync(PartitionMode.Dropped, quorum: 3),
            AssertLeaderIsReplacedAsync(PartitionMode.Refused, quorum: 2)); // The old leader can still meet W = 2.

    [Fact]
    public Task A_Redis_client_finds_the_new_leader_within_10_seconds_of_isolating_the_old_one() => Task.WhenAll(
        AssertClientFindsLeaderAsync(PartitionMode.Dropped), AssertClientFindsLeaderAsync(PartitionMode.Refused));

    [Fact]
    public Task Writes_acknowledged_to_a_Redis_client_survive_a_partition_with_a_quorum_of_one() => Task.WhenAll(
        AssertNoWriteIsLostAsync(PartitionMode.Dropped), AssertNoWriteIsLostAsync(PartitionMode.Refused));

    private async Task AssertLeaderIsReplacedAsync(PartitionMode mode, int quorum)
    {
        await using var cluster = CreateCluster(quorum);
        await StartPartitionedAsync(cluster, mode, [0], [1, 2, 3]);

        // Each node has its own writer, so time spent waiting on the old leader does not count as an outage.
        var clock = Stopwatch.StartNew();
        var accepted = new ConcurrentQueue<(TimeSpan At, string Leader)>();
        await Task.WhenAll(cluster.Nodes.Select(WriteRepeatedlyAsync));

        var leaders = accepted.Where(write => write.At > MaxOutage).Select(write => write.Leader).Distinct().ToList();
        Assert.True(leaders.Count == 1, $"After {MaxOutage}, writes were accepted by: {string.Join(", ", leaders)}.");
        var firstWriteAt = accepted.Where(write => write.Leader == leaders[0]).Min(write => write.At);
        Assert.True(firstWriteAt < MaxOutage, $"{leaders[0]} accepted its first write after {firstWriteAt}.");

        async Task WriteRepeatedlyAsync(ProcessNode node)
        {
            while (clock.Elapsed < 2 * MaxOutage)
            {
                if (await TryWriteAsync(node) is { } term)
                {
                    accepted.Enqueue((clock.Elapsed, $"{node} in term {term}"));
                    cluster.Log.Add($"{node} accepts writes in term {term}.");
                }

                await Task.Delay(RetryInterval);
            }
        }
    }

    private async Task AssertClientFindsLeaderAsync(PartitionMode mode)
    {
        await using var cluster = CreateCluster(quorum: 3);
        await StartPartitionedAsync(cluster, mode, [0], [1, 2, 3, 4, 5]);

        // As in docs/how-to/connect.md, the client writes to the first node whose role is master. It keeps polling
        // while a write is pending, so time spent waiting on the old leader does not count as an outage.
        var clock = Stopwatch.StartNew();
        var writes = new Dictionary<ProcessNode, Task<string>>();
        while (!HasSucceeded() && clock.Elapsed < MaxOutage)
        {
            var areMasters = await Task.WhenAll(cluster.Nodes.Select(IsMasterAsync));
            var node = cluster.Nodes.Where((_, index) => areMasters[index]).FirstOrDefault();
            if (node is not null && !HasSucceeded() && writes.GetValueOrDefault(node) is null or { IsCompleted: true })
            {
                writes[node] = node.ExecuteAsync("SET k v", ReplyTimeout);
            }

            await Task.Delay(RetryInterval);
        }

        var succeededInTime = HasSucceeded();
        var replies = await Task.WhenAll(writes.Values);
        Assert.True(succeededInTime, $"No write succeeded within {MaxOutage}. Replies: {string.Join(", ", replies)}");
        Assert.False(await IsMasterAsync(cluster.Leader));

        bool HasSucceeded() => writes.Values.Any(write => write is { IsCompletedSuccessfully: true, Result: "+OK" });
    }

    private async Task AssertNoWriteIsLostAsync(PartitionMode mode)
    {
        const int WritesAfterFailover = 5;
        await using var cluster = CreateCluster(quorum: 1);
        await StartPartitionedAsync(cluster, mode, [0, 1], [2, 3, 4, 5]);

        // Write to the old leader until the majority has elected its own leader, and then a few more times.
        var acknowledged = new List<string>();
        await Eventually.IsTrueAsync("the majority to elect a leader", async () =>
        {
            await WriteToOldLeaderAsync();
            var majority = await Task.WhenAll(cluster.Nodes.Skip(2).Select(node => node.GetStatusAsync()));
            return majority.Any(status => status.GetString("role") == "leader");
        });
        for (var i = 0; i < WritesAfterFailover; i++)
        {
            await WriteToOldLeaderAsync();
        }

        cluster.Log.Add($"The old leader acknowledged {acknowledged.Count} writes.");
        await cluster.HealAsync();
        var state = await (await cluster.WaitForStableLeaderAsync()).GetStateAsync();
        Assert.Empty(acknowledged.Except(state.Store.Keys));

        async Task WriteToOldLeaderAsync()
        {
            var key = $"{Guid.NewGuid()}";
            if (await cluster.Leader.ExecuteAsync($"SET {key} v", ReplyTimeout) == "+OK")
            {
                acknowledged.Add(key);
            }
        }
    }

    private ProcessCluster CreateCluster(int quorum) =>
        new(output) { Network = new NamespaceNetwork(), WriteQuorum = quorum, WriteTimeoutMs = 2_500 };

    // The groups list nodes by index, and the leader's is 0.
    private static async Task StartPartitionedAsync(ProcessCluster cluster, PartitionMode mode, int[] left, int[] right)
    {
        await cluster.StartAsync();
        await ((NamespaceNetwork)cluster.Network).PartitionAsync(mode, left, right);
        cluster.Log.Add($"== Partition ({mode}): {string.Join(' ', left)} | {string.Join(' ', right)}");
    }

    private static async Task<bool> IsMasterAsync(ProcessNode node) =>
        (await node.ExecuteAsync("ROLE", ReplyTimeout)).StartsWith("*3 $6 master", StringComparison.Ordinal);

    // Returns the term in which the node accepted the write, or null if it did not.
    private static async Task<long?> TryWriteAsync(ProcessNode node)
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        try
        {
            var response = await node.WriteAsync("k", "v", ttlSeconds: null, timeout.Token);
            return response.IsAcknowledged ? response.Term : null;
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return null;
        }
    }
}
