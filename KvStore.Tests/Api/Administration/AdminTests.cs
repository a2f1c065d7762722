using System.Net;
using System.Net.Http.Headers;

namespace KvStore.Tests.Api;

/// <summary>The endpoints for operators and peers, and the cluster secret that protects them.</summary>
[Collection(SecuredCluster.Name)]
public sealed class AdminTests(SecuredCluster fixture) : IAsyncLifetime
{
    private readonly TestCluster _cluster = fixture.Cluster;

    public async ValueTask InitializeAsync() => await fixture.ResetAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData("/admin/replication/follower1/pause")]
    [InlineData("/admin/replication/follower1/resume")]
    [InlineData("/admin/handover/follower1")]
    [InlineData("/admin/cut/1")]
    [InlineData("/admin/data/value")]
    [InlineData("/admin/scrub")]
    [InlineData("/config/lag")]
    [InlineData("/replicate")]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_request_without_the_secret_is_401_on_every_node(string path)
    {
        AuthenticationHeaderValue?[] invalidHeaders =
            [null, new("Bearer", "wrong"), new("Bearer", ""), new("Basic", SecuredCluster.Secret)];
        foreach (var node in _cluster.Nodes)
        {
            foreach (var authorization in invalidHeaders)
            {
                using var request = new HttpRequestMessage(HttpMethod.Post, path);
                request.Headers.Authorization = authorization;

                var response = await node.Client.RequestAsync(request);

                response.AssertProblem(HttpStatusCode.Unauthorized);
                Assert.Equal("Bearer", Assert.Single(response.Headers.WwwAuthenticate).Scheme);
                Assert.DoesNotContain(SecuredCluster.Secret, response.Text, StringComparison.OrdinalIgnoreCase);
            }
        }
    }

    [Theory]
    [InlineData("/replicate")]
    [InlineData("/admin/scrub?stray")]
    public async Task A_missing_secret_is_reported_before_unknown_input(string path) =>
        (await _cluster.Leader.Client.PostRawAsync(path, """{"key":"k","value":"v"}"""))
            .AssertProblem(HttpStatusCode.Unauthorized);

    [Fact]
    public async Task A_follower_hides_the_leaders_paths_whatever_the_input() =>
        (await _cluster.Followers[0].Client.FetchAsync("/config/quorum?stray")).AssertProblem(HttpStatusCode.NotFound);

    [Fact]
    public async Task The_replication_endpoint_requires_a_protocol_upgrade() =>
        (await _cluster.PostAdminAsync("/replicate")).AssertProblem(HttpStatusCode.UpgradeRequired);

    [Theory]
    [InlineData(FormatVersions.OldestPeer - 1, "follower1 runs a release that is too old to share a cluster")]
    [InlineData(FormatVersions.Latest + 1, "leader runs an older version than the others")]
    public async Task A_peer_with_an_incompatible_data_format_is_rejected_and_the_older_node_is_named(
        int peerFormat, string expectedMessage)
    {
        await Eventually.WaitForAsync(
            SendHandshakeAsync,
            response => response.Status == HttpStatusCode.Conflict
                && response.Text.Contains(expectedMessage, StringComparison.Ordinal),
            response => response.Text,
            $"a 409 with '{expectedMessage}'");

        async Task<ApiResponse> SendHandshakeAsync()
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, "/replicate");
            request.Headers.Connection.Add("Upgrade");
            request.Headers.Upgrade.Add(new ProductHeaderValue("kvstore-raft", "1"));
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", SecuredCluster.Secret);
            request.Headers.Add("KvStore-From", "follower1");
            request.Headers.Add("KvStore-To", "leader");
            request.Headers.Add("KvStore-Nodes", "leader,follower1,follower2,follower3,follower4,follower5");
            request.Headers.Add("KvStore-Format", $"{peerFormat}");
            request.Headers.Add("KvStore-Written-Format", $"{peerFormat}");
            return await _cluster.Client.RequestAsync(request);
        }
    }

    [Fact]
    public async Task A_paused_follower_is_reported_as_lagging_and_catches_up_when_resumed()
    {
        const int WriteCount = 20;
        await _cluster.PauseReplicationAsync("follower3");
        for (var i = 0; i < WriteCount; i++)
        {
            var write = (await _cluster.Client.PutKeyAsync("paused", $"{i}")).AssertOk();
            Assert.InRange(write.GetInt64("replicated_to"), 3, 4);
        }

        var status = await _cluster.WaitForFollowerAsync(
            "follower3", follower => follower.GetInt64("lag_entries") >= WriteCount, "the lag to be reported");
        Assert.Equal("paused", status.GetString("state"));
        Assert.True(status.GetProperty("paused").GetBoolean());
        Assert.NotEmpty(status.GetString("cause"));
        Assert.True(status.GetDouble("lag_seconds") > 0);
        (await _cluster.Followers[2].Client.GetKeyAsync("paused")).AssertKeyNotFound();

        await _cluster.ResumeReplicationAsync("follower3");
        await _cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task An_unknown_follower_is_404_and_the_detail_lists_the_followers()
    {
        var response = await _cluster.PostAdminAsync("/admin/replication/follower9/pause");

        response.AssertProblem(
            HttpStatusCode.NotFound,
            "'follower9' is not a follower. Use one of: follower1, follower2, follower3, follower4, follower5.");
    }

    [Theory]
    [InlineData("/admin/handover/unknown", HttpStatusCode.NotFound)]
    [InlineData("/admin/cut/0", HttpStatusCode.UnprocessableEntity)]
    [InlineData("/admin/cut/601", HttpStatusCode.UnprocessableEntity)]
    [InlineData("/admin/cut/long", HttpStatusCode.UnprocessableEntity)]
    public async Task An_invalid_parameter_is_rejected(string path, HttpStatusCode status) =>
        (await _cluster.PostAdminAsync(path)).AssertProblem(status);
}
