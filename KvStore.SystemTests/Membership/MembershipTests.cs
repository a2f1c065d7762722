using System.Net;
using KvStore.SystemTests.Crash;
using KvStore.Tests.Api;

namespace KvStore.SystemTests.Membership;

/// <summary>Changes the members of a cluster of real processes while clients read and write.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class MembershipTests : IAsyncLifetime
{
    private readonly List<ProcessNode> _voters;

    public MembershipTests(ITestOutputHelper output)
    {
        Cluster = new ProcessCluster(output) { Size = 3 };
        _voters = [.. Cluster.Nodes];
    }

    private ProcessCluster Cluster { get; }

    public async ValueTask InitializeAsync() => await Cluster.StartAsync();

    public ValueTask DisposeAsync() => Cluster.DisposeAsync();

    [Fact]
    public async Task A_cluster_grows_shrinks_and_replaces_every_node_without_losing_a_write()
    {
        var (first, second, third) = (_voters[0], _voters[1], _voters[2]);

        // The clients know every node that has ever existed, so they also ask those that are joining or removed.
        var writers = WriteWorkload.Start(Cluster, "write-", seed: 1);
        var history = new LinearizabilityWorkload(Cluster, "history-", seed: 1);
        await using (writers)
        await using (history)
        {
            history.Start();
            await StepAsync("Start with 3", () => Task.CompletedTask);
            await StepAsync("Grow to 6", () => JoinAsync("node4", "node5", "node6"));
            await StepAsync("Grow to 9", () => JoinAsync("node7", "node8", "node9"));
            await StepAsync("Shrink to 5", () => RemoveAsync("node4", "node5", "node7", "node8"));

            await StepAsync("Add a node across the loss of the leader", () => AddAndKillLeaderAsync("new1"));
            await StepAsync("Remove a node across the loss of the leader", () => RemoveAndKillLeaderAsync(third));

            await StepAsync("Add a node", () => JoinAsync("new2"));
            await StepAsync("Remove the leader, and kill it meanwhile", async () =>
            {
                await Cluster.TransferLeadershipAsync(second);
                await RemoveAndKillLeaderAsync(second);
            });

            await StepAsync("Add a node", () => JoinAsync("new3"));
            await StepAsync("Remove the leader", async () =>
            {
                await Cluster.TransferLeadershipAsync(first);
                await RemoveAsync(first.Id);
            });

            // The addresses in the log are all that the remaining nodes have.
            await StepAsync("Kill every node, and restart the members", async () =>
            {
                await Task.WhenAll(Cluster.Nodes.Select(node => node.KillAsync()));
                Cluster.Start(_voters);
            });
        }

        Cluster.Log.Add(string.Join(", ", writers.Writes.CountBy(write => write.Outcome)));
        Cluster.Log.Add(history.Summary);
        Assert.Equal(["node6", "node9", "new1", "new2", "new3"], _voters.Select(node => node.Id));
        Assert.Empty(history.FindViolations());
        await writers.AssertDurableAsync(_voters);

        async Task StepAsync(string name, Func<Task> change)
        {
            Cluster.Log.Add(name);
            await change();
            await Cluster.WaitForVotersAsync(_voters);
            await writers.WaitForCommittedAsync(500);
        }
    }

    private static Task<string> WaitUntilRemovedAsync(ProcessNode node) => Eventually.WaitForAsync(
        () => node.ExecuteAsync("GET key"),
        reply => reply.StartsWith('-') && reply.Contains("removed", StringComparison.Ordinal),
        reply => reply,
        $"{node.Id} to say that it was removed");

    // The nodes start at once, each with the address of a different member.
    private Task JoinAsync(params string[] ids)
    {
        foreach (var (index, id) in ids.Index())
        {
            var node = Cluster.CreateJoiningNode(id, via: _voters[index]);
            Cluster.Start(node);
            _voters.Add(node);
        }

        return Task.CompletedTask;
    }

    // The removed nodes keep running, and must not disturb the others.
    private async Task RemoveAsync(params string[] ids)
    {
        foreach (var node in ids.Select(id => Cluster[id]))
        {
            _voters.Remove(node);
            await Cluster.RemoveMemberEventuallyAsync(_voters[^1], node.Id);
            await WaitUntilRemovedAsync(node);
        }
    }

    // The leader that has added the learner is not the one that promotes it.
    private async Task AddAndKillLeaderAsync(string id)
    {
        var leader = await FindLeaderAsync();
        var node = Cluster.CreateJoiningNode(id, via: _voters.First(voter => voter != leader));
        var reply = await Cluster.SendAdminAsync(leader, HttpMethod.Post, "/admin/members", new { id, node.Url });
        var member = reply.AssertOk().GetArray("members").Single(member => member.GetString("id") == id);
        Assert.Equal("learner", member.GetString("role"));

        await leader.KillAsync();
        Cluster.Log.Add($"Killed the leader, {leader.Id}, while {id} was a learner.");
        Cluster.Start(node);
        _voters.Add(node);
        await WaitForRoleAsync(witness: node, node, "voter");
        Cluster.Start(leader);
    }

    // With all followers but one paused, the joint configuration reaches that one but cannot be committed. The next
    // leader is therefore elected under the joint configuration, and has to complete the change.
    private async Task RemoveAndKillLeaderAsync(ProcessNode node)
    {
        var leader = await FindLeaderAsync();
        var witness = _voters.Last(voter => voter != leader && voter != node);
        var paused = _voters.FindAll(voter => voter != leader && voter != witness);
        await Task.WhenAll(paused.Select(voter => voter.PauseAsync()));
        var removal = Cluster.TryRemoveMemberAsync(leader, node.Id);
        await WaitForRoleAsync(witness, node, "leaving");

        await leader.KillAsync();
        Assert.NotEqual(HttpStatusCode.OK, (await removal)?.Status);
        Assert.Equal("leaving", (await Cluster.TryGetRolesAsync(witness))?[node.Id]);
        Cluster.Log.Add($"Killed the leader, {leader.Id}, in the joint configuration.");
        await Task.WhenAll(paused.Select(voter => voter.ResumeAsync()));

        await WaitForRoleAsync(witness, node, role: null);
        _voters.Remove(node);
        Cluster.Start(leader);
        await WaitUntilRemovedAsync(node);
    }

    private async Task WaitForRoleAsync(ProcessNode witness, ProcessNode node, string? role) =>
        await Eventually.WaitForAsync(
            () => Cluster.TryGetRolesAsync(witness),
            roles => roles is not null && roles.GetValueOrDefault(node.Id) == role,
            roles => string.Join(", ", roles ?? []),
            $"{witness.Id} to report {node.Id} as {role ?? "gone"}");

    private async Task<ProcessNode> FindLeaderAsync()
    {
        var status = await _voters[^1].WaitForStatusAsync("to know a leader", status => status.HasProperty("leader"));
        var leader = Cluster[status.GetString("leader")];
        await Cluster.TransferLeadershipAsync(leader);
        return leader;
    }
}
