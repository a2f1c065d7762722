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

        async Task<bool> RefuseAsync(Uri leader)
        {
            attempts.Add(leader);
            await cluster.TransferLeadershipAsync(next);
            throw new NodeException($"Attempt {attempts.Count} failed.")
            {
                StatusCode = HttpStatusCode.ServiceUnavailable,
            };
        }
    }
}
