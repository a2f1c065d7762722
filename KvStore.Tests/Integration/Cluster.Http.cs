using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Text.Json;

namespace KvStore.Tests.Integration;

/// <content>What a client asks of the nodes. Every call has a time limit, since a node that is away may hang instead of
/// refusing.</content>
public sealed partial class Cluster
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    private readonly HttpClient _client;

    /// <summary>Writes a value, and returns the answer, success or not.</summary>
    internal async Task<WriteResponse> WriteAsync(
        string key,
        string value,
        string? traceParent = null,
        string? node = null,
        CancellationToken cancellationToken = default)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, GetHttpAddress(node ?? Leader, "/keys"));
        request.Content = JsonContent.Create(new { key, value });
        if (traceParent is not null)
        {
            request.Headers.Add("traceparent", traceParent);
        }

        return await SendWriteAsync(request, cancellationToken);
    }

    /// <summary>Deletes a key on the leader.</summary>
    internal async Task<WriteResponse> DeleteAsync(string key, CancellationToken cancellationToken = default)
    {
        // HttpClient sends a request without a body again by itself when its connection breaks, also one that was
        // received.
        using var request = new HttpRequestMessage(HttpMethod.Delete, GetKeyAddress(Leader, key))
        {
            Content = new ByteArrayContent([])
        };
        return await SendWriteAsync(request, cancellationToken);
    }

    /// <summary>Reads a key on one node; null when it has no value there.</summary>
    internal async Task<KeyResponse?> ReadAsync(string node, string key)
    {
        using var response = await _client.GetAsync(GetKeyAddress(node, key));
        return response.StatusCode == HttpStatusCode.NotFound ? null : await ReadBodyAsync<KeyResponse>(response);
    }

    /// <summary>A node's whole state.</summary>
    internal Task<StateResponse> GetStateAsync(string node) => GetAsync<StateResponse>(node, "/state");

    /// <summary>Who a node says that it is.</summary>
    internal Task<NodeInfo> GetInfoAsync(string node) => GetAsync<NodeInfo>(node, "/");

    /// <summary>A follower as the leader sees it.</summary>
    internal async Task<FollowerStatus> GetFollowerAsync(string follower) =>
        (await GetReplicationAsync(Leader)).Followers!.Single(other => other.Id == follower);

    /// <summary>What a node says of the cluster.</summary>
    internal Task<ReplicationResponse> GetReplicationAsync(string node) =>
        GetAsync<ReplicationResponse>(node, "/replication");

    /// <summary>The write quorum in force.</summary>
    public async Task<int> GetQuorumAsync() =>
        (await GetAsync<JsonElement>(Leader, "/config/quorum")).GetProperty("quorum").GetInt32();

    /// <summary>Changes the write quorum.</summary>
    public Task SetQuorumAsync(int quorum) => PostAsync("/config/quorum", new { quorum });

    /// <summary>The simulated lag in force.</summary>
    internal Task<LagResponse> GetLagAsync() => GetAsync<LagResponse>(Leader, "/config/lag");

    /// <summary>Changes the simulated lag.</summary>
    public Task SetLagAsync(int minMs, int maxMs) =>
        PostAsync("/config/lag", new { min_delay_ms = minMs, max_delay_ms = maxMs });

    /// <summary>Waits until one node leads, and all others follow it, each with a disk that counts.</summary>
    /// <param name="requireCaughtUp">Whether nobody writes: then they must have all that it has.</param>
    internal async Task WaitForStableLeaderAsync(bool requireCaughtUp = true)
    {
        var seen = await Eventually.WaitForAsync(
            () => Task.WhenAll(Nodes.Select(GetReplicationAsync)),
            now =>
                now.Count(IsFollowed) == 1 && now.All(node => node.Leader == now[0].Leader && node.Leader is not null),
            now => string.Join("; ", now.Select(node => $"{node} {string.Join(", ", node.Followers ?? [])}")),
            "a leader that five nodes follow");
        Leader = seen[0].Leader!;

        bool IsFollowed(ReplicationResponse node) =>
            node.Followers?.All(follower =>
                follower.State == "healthy" && (follower.LagEntries == 0 || !requireCaughtUp)) == true;
    }

    /// <summary>
    /// Waits until the node named <c>leader</c> leads. Asked for by hand, it need not wait longer for its deaths.
    /// </summary>
    internal Task RestorePreferredLeaderAsync() => Eventually.IsTrueAsync("the first node to lead", async () =>
    {
        await WaitForStableLeaderAsync();
        if (Leader == Nodes[0])
        {
            return true;
        }

        await TryPostAsync($"/admin/handover/{Nodes[0]}", body: null); // It may have taken over by itself meanwhile.
        return false;
    });

    /// <summary>Waits until all six nodes hold the same.</summary>
    /// <returns>That state.</returns>
    internal async Task<StateResponse> WaitForConvergenceAsync()
    {
        var seen = await Eventually.WaitForAsync(
            async () =>
                (Nodes: await Task.WhenAll(Nodes.Select(GetInfoAsync)),
                    States: await Task.WhenAll(Nodes.Select(GetStateAsync))),
            now =>
                now.Nodes.All(node => node.AppliedIndex == now.Nodes[0].LastIndex)
                && now.States.All(now.States[0].IsSameAs),
            now => string.Join(", ", now.Nodes.Zip(now.States.Select(now.States[0].IsSameAs))),
            "six identical states");
        return seen.States[0];
    }

    /// <summary>Where a node is.</summary>
    public Uri GetHttpAddress(string node) => _secureAddresses.GetValueOrDefault(node) ?? App.GetEndpoint(node);

    /// <summary>Where a node serves Redis clients.</summary>
    public Uri GetRedisAddress(string node) => App.GetEndpoint(node, "redis");

    private Uri GetHttpAddress(string node, string path) => new(GetHttpAddress(node), path);

    // Every byte is escaped, and nothing normalises the path on its way.
    private Uri GetKeyAddress(string node, string key) => new(
        $"{GetHttpAddress(node, "/keys/")}{string.Concat(System.Text.Encoding.UTF8.GetBytes(key).Select(b => $"%{b:X2}"))}",
        new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true });

    private async Task<WriteResponse> SendWriteAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        using var response = await _client.SendAsync(request, cancellationToken);
        var answer = await response.Content.ReadFromJsonAsync<WriteResponse>(Json, cancellationToken);
        return answer! with { Code = response.StatusCode };
    }

    private async Task<T> GetAsync<T>(string node, string path)
    {
        using var response = await _client.GetAsync(GetHttpAddress(node, path));
        return await ReadBodyAsync<T>(response);
    }

    // A leader that was just elected may be replaced at once, by a node that stood at the same time.
    private async Task PostAsync(string path, object body) => await Eventually.WaitForAsync(
        async () =>
        {
            var refusal = await TryPostAsync(path, body);
            await (refusal is null ? Task.CompletedTask : WaitForStableLeaderAsync(requireCaughtUp: false));
            return refusal;
        },
        refusal => refusal is null, refusal => refusal!, $"the leader to take {path}");

    // What a node says that does not lead, or not any more; null for success.
    private async Task<string?> TryPostAsync(string path, object? body)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, GetHttpAddress(Leader, path))
        {
            Content = JsonContent.Create(body)
        };
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", Secret);
        using var response = await _client.SendAsync(request);
        if (response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.ServiceUnavailable)
        {
            return await response.Content.ReadAsStringAsync();
        }

        await ReadBodyAsync<JsonElement>(response);
        return null;
    }

    private static async Task<T> ReadBodyAsync<T>(HttpResponseMessage response)
    {
        var body = await response.Content.ReadAsStringAsync();
        Assert.True(
            response.IsSuccessStatusCode, $"{response.RequestMessage?.RequestUri}: {(int)response.StatusCode} {body}");
        return JsonSerializer.Deserialize<T>(body, Json)!;
    }

    private async Task WaitUntilAsync(string node, string path, Func<int, bool> isRight) =>
        await Eventually.WaitForAsync(
            () => ProbeAsync(node, path), now => isRight(now.Status), now => now.Body, $"{path} of {node} as wanted");

    private async Task<(int Status, string Body)> ProbeAsync(string node, string path)
    {
        using var limit = new CancellationTokenSource(ProbeTimeout);
        try
        {
            using var response = await _client.GetAsync(GetHttpAddress(node, path), limit.Token);
            return ((int)response.StatusCode, await response.Content.ReadAsStringAsync(limit.Token));
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return (0, e.Message); // Not there yet; the deadline's message shows it.
        }
    }
}
