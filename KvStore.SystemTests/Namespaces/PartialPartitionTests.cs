using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// The leader cannot reach some of the others, and clients still reach all. These tests mostly wait: so packets are
/// dropped in one cluster while they are refused in another.
/// </summary>
[Collection(NamespaceTests.Name)]
public sealed class PartialPartitionTests(ITestOutputHelper output)
{
    // The 10 s that are promised, and so long as the client may wait at the old leader while another one leads already.
    private static readonly TimeSpan WithoutLeaderMax = TimeSpan.FromSeconds(10, Cluster.WriteTimeoutMs);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);
    private static readonly string[] Nodes = [.. Cluster.Nodes];

    [Fact]
    public Task A_leader_that_reaches_two_of_five_is_soon_replaced_for_good() => Task.WhenAll(
        LeaderIsReplacedAsync(PartitionMode.Dropped, quorum: 3),
        LeaderIsReplacedAsync(PartitionMode.Refused, quorum: 2)); // Two can still acknowledge what it writes.

    [Fact]
    public Task A_Redis_client_finds_the_new_leader_when_the_old_one_is_cut_off() =>
        Task.WhenAll(LeaderIsFoundAsync(PartitionMode.Dropped), LeaderIsFoundAsync(PartitionMode.Refused));

    [Fact]
    public Task What_a_Redis_client_heard_OK_for_outlives_the_cut_with_a_quorum_of_one() =>
        Task.WhenAll(OkIsKeptAsync(PartitionMode.Dropped), OkIsKeptAsync(PartitionMode.Refused));

    private async Task LeaderIsReplacedAsync(PartitionMode how, int quorum)
    {
        await using var machines = await NamespaceCluster.StartAsync(output, quorum);
        await machines.PartitionAsync(how, ["leader"], ["follower1", "follower2", "follower3"]);

        // A client that stays where its write is taken, and otherwise tries the next node.
        var time = Stopwatch.StartNew();
        var taken = new List<(TimeSpan At, string By)>();
        for (var node = 0; time.Elapsed < WithoutLeaderMax + TimeSpan.FromSeconds(10); await Task.Delay(Pause))
        {
            if (await TryWriteAsync(machines, Nodes[node % Nodes.Length], "k") is { } term)
            {
                taken.Add((time.Elapsed, $"{Nodes[node % Nodes.Length]} in term {term}"));
                machines.Log($"Writes are taken by {taken[^1].By}.");
            }
            else
            {
                node++;
            }
        }

        await machines.SendToEachAsync(Nodes, "ROLE");
        var leaders = taken.Where(write => write.At > WithoutLeaderMax).Select(write => write.By).Distinct();
        Assert.Multiple(
            () => Assert.True(
                taken.Count > 0 && taken[0].At < WithoutLeaderMax, $"Nobody took a write for {WithoutLeaderMax}."),
            () => Assert.True(
                leaders.Count() == 1,
                $"Writes were taken after {WithoutLeaderMax} by: {string.Join(", then ", leaders)}."));
    }

    private async Task LeaderIsFoundAsync(PartitionMode how)
    {
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 3);
        await machines.PartitionAsync(how, ["leader"], Nodes[1..]);

        // As docs/commands.md has it: the first node that says that it is the master.
        var time = Stopwatch.StartNew();
        var reply = "";
        for (; reply != "+OK" && time.Elapsed < WithoutLeaderMax; await Task.Delay(Pause))
        {
            var roles = await machines.SendToEachAsync(Nodes, "ROLE");
            if (roles.FirstOrDefault(role => role.EndsWith(": master", StringComparison.Ordinal)) is { } master)
            {
                reply = await machines.SendAsync(master.Split(':')[0], "SET k v");
                machines.Log($"{master}, which replies to SET: {reply}");
            }
        }

        var oldRole = await machines.SendAsync("leader", "ROLE");
        Assert.Multiple(
            () => Assert.True(
                reply == "+OK", $"The master took no write for {WithoutLeaderMax}. The last reply: {reply}"),
            () => Assert.NotEqual("master", oldRole));
    }

    private async Task OkIsKeptAsync(PartitionMode how)
    {
        const int AfterFailover = 5;
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 1);
        await machines.PartitionAsync(how, ["leader", "follower1"], Nodes[2..]);

        // Until some time after the other four have a leader of their own.
        var written = new List<string>();
        var left = AfterFailover;
        for (var (i, time) = (0, Stopwatch.StartNew()); left > 0 && time.Elapsed < 3 * WithoutLeaderMax; i++)
        {
            if (await machines.SendAsync("leader", $"SET {i} v") == "+OK")
            {
                written.Add($"{i}");
            }

            var others = await Task.WhenAll(Nodes[2..].Select(machines.GetReplicationAsync));
            left -= left < AfterFailover || others.Any(node => node?.Role == "leader") ? 1 : 0;
        }

        machines.Log($"The old leader replied OK to {written.Count} writes.");
        Assert.True(left < AfterFailover, "Of the other four none has led, so this shows nothing.");
        var kept = (await machines.GetStateAsync(await machines.HealAsync())).Store.Keys;
        var lost = written.Except(kept).ToList();
        Assert.True(lost.Count == 0, $"{lost.Count} of {written.Count} writes are gone for which the reply was OK.");
    }

    // The term in which the node took it; null when it did not.
    private static async Task<long?> TryWriteAsync(NamespaceCluster machines, string node, string key)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        try
        {
            return await machines.WriteAsync(node, key, "v", limit.Token) is { IsAcknowledged: true } answer
                ? answer.Term
                : null;
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return null;
        }
    }
}
