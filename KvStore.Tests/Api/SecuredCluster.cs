using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary>
/// A cluster with a secret, and a write timeout of 3 s, for tests that change its settings or pause followers; each
/// begins with the same.
/// </summary>
public sealed class SecuredCluster : IAsyncLifetime
{
    /// <summary>CLUSTER_SECRET.</summary>
    public const string Secret = "a secret of the tests";

    /// <summary>The cluster.</summary>
    public TestCluster Cluster { get; } = new() { Secret = Secret, Settings = new() { ["WRITE_TIMEOUT_MS"] = "3000" } };

    /// <summary>A client of the leader.</summary>
    public HttpClient Client => Cluster.Client;

    /// <inheritdoc />
    public Task InitializeAsync() => Cluster.InitializeAsync();

    /// <inheritdoc />
    public Task DisposeAsync() => Cluster.DisposeAsync();

    /// <summary>Calls something that administers a node, with the secret.</summary>
    internal Task<ApiResponse> PostAdminAsync(string path, object? body = null) =>
        Client.RequestAsync(HttpMethod.Post, path, body is null ? null : JsonContent.Create(body), Secret);

    /// <summary>Pauses a follower.</summary>
    public async Task PauseAsync(string follower) =>
        Assert.Equal($$"""{"status":"paused","node":"{{follower}}"}""",
            (await PostAdminAsync($"/admin/replication/{follower}/pause")).Text);

    /// <summary>Resumes a follower, and waits until it has caught up.</summary>
    public async Task ResumeAsync(string follower)
    {
        Assert.Equal($$"""{"status":"resumed","node":"{{follower}}"}""",
            (await PostAdminAsync($"/admin/replication/{follower}/resume")).Text);
        await Cluster.WaitUntilHealthyAsync();
    }

    /// <summary>Sets W.</summary>
    public async Task SetQuorumAsync(int quorum) =>
        (await Client.PostAsync("/config/quorum", new { quorum })).AssertJson(HttpStatusCode.OK);
}
