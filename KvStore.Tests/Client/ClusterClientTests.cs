using System.Net;
using KvStore.Client;

namespace KvStore.Tests.Client;

/// <summary>Tests when <see cref="ClusterClient"/> repeats a request to the leader.</summary>
public sealed class ClusterClientTests
{
    [Fact]
    public async Task A_request_is_repeated_only_if_the_leader_has_changed()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        using var http = new HttpClient();
        var client = new ClusterClient(new NodeClient(http), [.. cluster.Nodes.Select(node => node.Address)]);
        var next = cluster["follower1"];
        var firstTerm = (await cluster.Leader.GetStatusAsync()).GetInt64("term");
        List<Uri> attempts = [];

        var failure = await Assert.ThrowsAsync<NodeException>(
            () => client.FollowLeaderAsync(RefuseAsync, Eventually.Deadline, CancellationToken.None));

        var lastTerm = (await next.GetStatusAsync()).GetInt64("term");
        Assert.InRange(attempts.Count, 2, 1 + lastTerm - firstTerm);
        Assert.NotEqual(attempts[0], attempts[^1]);
        Assert.Equal($"Attempt {attempts.Count} failed.", failure.Message);

        async Task<bool> RefuseAsync(NodeResponse leader)
        {
            attempts.Add(leader.Address);
            await cluster.TransferLeadershipAsync(next);
            throw new NodeException($"Attempt {attempts.Count} failed.")
            {
                StatusCode = HttpStatusCode.ServiceUnavailable,
            };
        }
    }

    [Fact]
    public async Task A_removal_succeeds_if_an_earlier_attempt_may_have_removed_the_member()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = new() { ["WRITE_QUORUM"] = "1" } });
        using var http = new HttpClient();
        var client = new ClusterClient(new NodeClient(http), [.. cluster.Nodes.Select(node => node.Address)]);
        var removal = new MemberRemoval("follower2");
        var leader = await client.WaitForLeaderAsync(CancellationToken.None);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => removal.SendAsync(client.Nodes, leader, new CancellationToken(canceled: true)));
        await cluster.RemoveMemberEventuallyAsync(cluster.Leader, "follower2");

        var remaining = await SendAsync(removal);
        var failure = await Assert.ThrowsAsync<NodeException>(() => SendAsync(new MemberRemoval("follower2")));

        Assert.Equal(["leader", "follower1"], remaining.Members.Select(member => member.Id));
        Assert.Equal(HttpStatusCode.NotFound, failure.StatusCode);

        Task<MembersInfo> SendAsync(MemberRemoval request) => client.FollowLeaderAsync(
            node => request.SendAsync(client.Nodes, node, CancellationToken.None),
            Eventually.Deadline,
            CancellationToken.None);
    }
}
