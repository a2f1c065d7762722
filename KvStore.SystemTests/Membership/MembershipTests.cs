using System.Net;
using System.Net.Http.Json;
using KvStore.SystemTests.Crash;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Membership;

/// <summary>Changes the members of a cluster of real processes while clients read and write.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class MembershipTests : IAsyncLifetime, IDisposable
{
    private const string KeyPrefix = "write-";

    private readonly ProcessCluster _cluster;
    private readonly MembersClient _members;
    private readonly List<ProcessNode> _voters;

    public MembershipTests(ITestOutputHelper output)
    {
        _cluster = new ProcessCluster(size: 3, output) { Settings = { ["CLUSTER_SECRET"] = Cluster.Secret } };
        _members = new MembersClient(_cluster);
        _voters = [.. _cluster.Nodes];
    }

    public Task InitializeAsync() => _cluster.StartAsync();

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    public void Dispose() => _members.Dispose();

    [Fact]
    public async Task A_cluster_grows_shrinks_and_replaces_every_node_without_losing_a_write()
    {
        var (first, second, third) = (_voters[0], _voters[1], _voters[2]);

        // The clients know every node that has ever existed, so they also ask those that are joining or removed.
        var writers = WriteWorkload.Start(_cluster, KeyPrefix, seed: 1);
        var history = new LinearizabilityWorkload(_cluster, "history-", seed: 1);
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
                await TransferLeadershipAsync(second);
                await RemoveAndKillLeaderAsync(second);
            });

            await StepAsync("Add a node", () => JoinAsync("new3"));
            await StepAsync("Remove the leader", async () =>
            {
                await TransferLeadershipAsync(first);
                await RemoveAsync(first.Id);
            });

            // The addresses in the log are all that the remaining nodes have.
            await StepAsync("Kill every node, and restart the members", async () =>
            {
                await Task.WhenAll(_cluster.Nodes.Select(node => node.KillAsync()));
                _voters.ForEach(_cluster.Start);
            });
        }

        _cluster.Log(string.Join(", ", writers.Writes.CountBy(write => write.Outcome)));
        _cluster.Log(history.Summary);
        Assert.Equal(["node6", "node9", "new1", "new2", "new3"], _voters.Select(node => node.Id));
        Assert.Empty(history.FindViolations());
        foreach (var node in _voters)
        {
            await AssertDurableAsync(node, writers.Writes);
        }

        async Task StepAsync(string name, Func<Task> change)
        {
            _cluster.Log(name);
            await change();
            await _members.WaitForVotersAsync(_voters.ConvertAll(node => node.Id));
            await writers.WaitForCommittedAsync(500);
        }
    }

    private static async Task AssertDurableAsync(ProcessNode node, IReadOnlyCollection<RecordedWrite> writes) =>
        await Eventually.WaitForAsync(
            async () => DurabilityChecker
                .FindViolations(writes, KeyPrefix, (await node.Http.GetFromJsonAsync<StateResponse>("/state"))!)
                .ToList(),
            violations => violations.Count == 0,
            violations => string.Join(Environment.NewLine, violations.Take(20)),
            $"the state of {node.Id} to match the clients' responses");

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
            var node = _cluster.CreateJoiningNode(id, member: _voters[index]);
            _cluster.Start(node);
            _voters.Add(node);
        }

        return Task.CompletedTask;
    }

    // The removed nodes keep running, and must not disturb the others.
    private async Task RemoveAsync(params string[] ids)
    {
        foreach (var node in ids.Select(id => _cluster[id]))
        {
            _voters.Remove(node);
            await _members.RemoveEventuallyAsync(_voters[^1].Id, node.Id);
            await WaitUntilRemovedAsync(node);
        }
    }

    // The leader that has added the learner is not the one that promotes it.
    private async Task AddAndKillLeaderAsync(string id)
    {
        var leader = await FindLeaderAsync();
        var node = _cluster.CreateJoiningNode(id, member: _voters.First(voter => voter != leader));
        var reply = await _members.AddAsync(leader.Id, id, node.Url);
        Assert.True(reply.Roles.GetValueOrDefault(id) == "learner", $"{reply}");

        await leader.KillAsync();
        _cluster.Log($"Killed the leader, {leader.Id}, while {id} was a learner.");
        _cluster.Start(node);
        _voters.Add(node);
        await WaitForRoleAsync(witness: node, node, "voter");
        _cluster.Start(leader);
    }

    // With all followers but one paused, the joint configuration reaches that one but cannot be committed. The next
    // leader is therefore elected under the joint configuration, and has to complete the change.
    private async Task RemoveAndKillLeaderAsync(ProcessNode node)
    {
        var leader = await FindLeaderAsync();
        var witness = _voters.Last(voter => voter != leader && voter != node);
        var paused = _voters.FindAll(voter => voter != leader && voter != witness);
        await Task.WhenAll(paused.Select(voter => voter.SignalAsync("STOP")));
        var removal = _members.RemoveAsync(leader.Id, node.Id);
        await WaitForRoleAsync(witness, node, "leaving");

        await leader.KillAsync();
        Assert.NotEqual(HttpStatusCode.OK, (await removal).Code);
        var seen = await _members.ListAsync(witness.Id);
        Assert.Equal("leaving", seen.Roles[node.Id]);
        _cluster.Log($"Killed the leader, {leader.Id}, in the joint configuration. {witness.Id} reports {seen}");
        await Task.WhenAll(paused.Select(voter => voter.SignalAsync("CONT")));

        await WaitForRoleAsync(witness, node, role: null);
        _voters.Remove(node);
        _cluster.Start(leader);
        await WaitUntilRemovedAsync(node);
    }

    private Task<MembersReply> WaitForRoleAsync(ProcessNode witness, ProcessNode node, string? role) =>
        Eventually.WaitForAsync(
            () => _members.ListAsync(witness.Id),
            reply => reply.Code == HttpStatusCode.OK && reply.Roles.GetValueOrDefault(node.Id) == role,
            reply => $"{reply}",
            $"{witness.Id} to report {node.Id} as {role ?? "gone"}");

    private async Task<ProcessNode> FindLeaderAsync()
    {
        var status = await _voters[^1].WaitForStatusAsync("to know a leader", status => status.HasProperty("leader"));
        var leader = _cluster[status.GetString("leader")];
        await TransferLeadershipAsync(leader);
        return leader;
    }

    // The node also becomes the preferred leader, so no failback takes leadership from it.
    private async Task TransferLeadershipAsync(ProcessNode node) => await Eventually.IsTrueAsync(
        $"{node.Id} to lead",
        async () =>
        {
            foreach (var voter in _voters)
            {
                if ((await _members.TransferLeadershipAsync(voter.Id, node.Id)).Code == HttpStatusCode.OK)
                {
                    return true;
                }
            }

            return false;
        });
}
