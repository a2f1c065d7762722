using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Text.Json;

namespace KvStore.Tests.Integration;

/// <content>Calls to the HTTP API. Each has a timeout, because a failed node may hang instead of refusing.</content>
public sealed partial class Cluster
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    private readonly HttpClient _client;

    /// <summary>Returns the base address of a node's HTTP API.</summary>
    public Uri GetHttpAddress(string node) => _tlsAddresses.GetValueOrDefault(node) ?? App.GetEndpoint(node);

    /// <summary>Returns the address of a node's Redis listener.</summary>
    public Uri GetRedisAddress(string node) => App.GetEndpoint(node, "redis");

    /// <summary>Returns the current write quorum.</summary>
    public async Task<int> GetQuorumAsync() =>
        (await GetAsync<JsonElement>(Leader, "/config/quorum")).GetProperty("quorum").GetInt32();

    /// <summary>Changes the write quorum.</summary>
    public Task SetQuorumAsync(int quorum) => PostToLeaderAsync("/config/quorum", new { quorum });

    /// <summary>Changes the range of the simulated lag.</summary>
    public Task SetLagAsync(int minMs, int maxMs) =>
        PostToLeaderAsync("/config/lag", new { min_delay_ms = minMs, max_delay_ms = maxMs });

    /// <summary>Returns the current range of the simulated lag.</summary>
    internal Task<LagResponse> GetLagAsync() => GetAsync<LagResponse>(Leader, "/config/lag");

    /// <summary>Writes a value, and returns the response whether or not the write succeeded.</summary>
    /// <param name="node">The node to send the write to; null for <see cref="Leader"/>.</param>
    /// <param name="ttlSeconds">The key's TTL; null for none.</param>
    internal async Task<WriteResponse> WriteAsync(
        string key,
        string value,
        string? traceParent = null,
        string? node = null,
        double? ttlSeconds = null,
        CancellationToken cancellationToken = default)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, GetUri(node ?? Leader, "/keys"));
        request.Content = ttlSeconds is null
            ? JsonContent.Create(new { key, value })
            : JsonContent.Create(new { key, value, ttl_seconds = ttlSeconds });
        if (traceParent is not null)
        {
            request.Headers.Add("traceparent", traceParent);
        }

        return await SendWriteAsync(request, cancellationToken);
    }

    /// <summary>Deletes a key on the leader.</summary>
    internal async Task<WriteResponse> DeleteAsync(string key, CancellationToken cancellationToken = default)
    {
        // The empty body stops HttpClient from silently resending the request when its connection breaks.
        using var request = new HttpRequestMessage(HttpMethod.Delete, GetKeyUri(Leader, key));
        request.Content = new ByteArrayContent([]);
        return await SendWriteAsync(request, cancellationToken);
    }

    /// <summary>Reads a key from one node. Returns null if the key does not exist there.</summary>
    internal async Task<KeyResponse?> ReadAsync(string node, string key)
    {
        using var response = await _client.GetAsync(GetKeyUri(node, key));
        return response.StatusCode == HttpStatusCode.NotFound ? null : await ReadBodyAsync<KeyResponse>(response);
    }

    internal Task<StateResponse> GetStateAsync(string node) => GetAsync<StateResponse>(node, "/state");

    // These two retry, because a node closes its listeners for a moment when it reopens its store.
    internal Task<NodeInfo> GetInfoAsync(string node) => Eventually.SucceedsAsync(() => GetAsync<NodeInfo>(node, "/"));

    internal Task<ReplicationResponse> GetReplicationAsync(string node) =>
        Eventually.SucceedsAsync(() => GetAsync<ReplicationResponse>(node, "/replication"));

    /// <summary>
    /// Waits until every node has verified its files and taken part in a comparison, both begun after this call, and
    /// no node has an alarm. The nodes must be scrubbing on a short schedule, and their clocks must be right.
    /// </summary>
    internal async Task WaitForCleanScrubAsync()
    {
        // A pass may have started before the call, so each node must complete two. Cluster time is not comparable
        // with the test's clock.
        for (var pass = 0; pass < 2; pass++)
        {
            var before = await ObserveAsync();
            await Eventually.WaitForAsync(
                ObserveAsync,
                now => now.Zip(before).All(pair => pair.First?.IsNewerThan(pair.Second) == true),
                now => string.Join("; ", now.AsEnumerable()),
                "a scrub on every node");
        }

        await Eventually.WaitForAsync(
            () => Task.WhenAll(Nodes.Select(GetReplicationAsync)),
            reports => reports.All(report => report.Alarms is null or []),
            reports => string.Join("; ", reports.SelectMany(report => report.Alarms ?? [])),
            "all alarms to clear");

        Task<ScrubResponse?[]> ObserveAsync() =>
            Task.WhenAll(Nodes.Select(node => Eventually.SucceedsAsync(() => GetScrubAsync(node))));
    }

    /// <summary>Returns the leader's view of a follower.</summary>
    internal async Task<FollowerStatus> GetFollowerAsync(string follower) =>
        (await GetReplicationAsync(Leader)).Followers!.Single(status => status.Id == follower);

    /// <summary>Waits until all nodes agree on a leader, and that leader reports five healthy followers.</summary>
    /// <param name="requireCaughtUp">Whether the followers must have no lag. Pass false while clients write.</param>
    internal async Task WaitForStableLeaderAsync(bool requireCaughtUp = true)
    {
        var reports = await Eventually.WaitForAsync(
            () => Task.WhenAll(Nodes.Select(GetReplicationAsync)),
            reports => ReplicationResponse.HasStableLeader(reports, requireCaughtUp),
            reports => string.Join("; ", reports.Select(node => $"{node} {string.Join(", ", node.Followers ?? [])}")),
            "a leader with five healthy followers");
        Leader = reports[0].Leader!;
    }

    /// <summary>Transfers leadership to the preferred leader, which bypasses its failback backoff.</summary>
    internal Task RestorePreferredLeaderAsync() => Eventually.IsTrueAsync("the preferred leader to lead", async () =>
    {
        await WaitForStableLeaderAsync();
        if (Leader == Nodes[0])
        {
            return true;
        }

        // The transfer is refused if the preferred leader has taken over by itself in the meantime.
        await TryPostToLeaderAsync($"/admin/handover/{Nodes[0]}", body: null);
        return false;
    });

    /// <summary>Waits until all six nodes have applied the whole log and are identical. Returns their state.</summary>
    internal async Task<StateResponse> WaitForConvergenceAsync()
    {
        var converged = await Eventually.WaitForAsync(
            ObserveAsync,
            observed => observed.Infos.All(info => info.AppliedIndex == observed.Infos[0].LastIndex)
                && observed.States.All(observed.States[0].IsSameAs),
            observed => string.Join(", ", observed.Infos.Zip(observed.States.Select(observed.States[0].IsSameAs))),
            "six identical states");
        return converged.States[0];

        async Task<(NodeInfo[] Infos, StateResponse[] States)> ObserveAsync() =>
            (await Task.WhenAll(Nodes.Select(GetInfoAsync)), await Task.WhenAll(Nodes.Select(GetStateAsync)));
    }

    private Uri GetUri(string node, string path) => new(GetHttpAddress(node), path);

    // Escapes every byte, and disables canonicalization, so that the node receives the key exactly.
    private Uri GetKeyUri(string node, string key)
    {
        var escapedKey = string.Concat(Encoding.UTF8.GetBytes(key).Select(b => $"%{b:X2}"));
        var options = new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true };
        return new Uri($"{GetUri(node, "/keys/")}{escapedKey}", options);
    }

    private async Task<WriteResponse> SendWriteAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        using var response = await _client.SendAsync(request, cancellationToken);
        var body = await response.Content.ReadFromJsonAsync<WriteResponse>(Json, cancellationToken);
        return body! with { Code = response.StatusCode };
    }

    // Returns null while the node is rebuilding its store.
    private async Task<ScrubResponse?> GetScrubAsync(string node)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, GetUri(node, "/admin/scrub"));
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", Secret);
        using var response = await _client.SendAsync(request);
        return response.StatusCode == HttpStatusCode.ServiceUnavailable
            ? null
            : await ReadBodyAsync<ScrubResponse>(response);
    }

    private async Task<T> GetAsync<T>(string node, string path)
    {
        using var response = await _client.GetAsync(GetUri(node, path));
        return await ReadBodyAsync<T>(response);
    }

    // Follows leader changes: a newly elected leader can be replaced at once by a concurrent candidate.
    private async Task PostToLeaderAsync(string path, object body) => await Eventually.WaitForAsync(
        async () =>
        {
            var refusal = await TryPostToLeaderAsync(path, body);
            if (refusal is not null)
            {
                await WaitForStableLeaderAsync(requireCaughtUp: false);
            }

            return refusal;
        },
        refusal => refusal is null,
        refusal => refusal!,
        $"the leader to accept POST {path}");

    // Returns null on success, or the error body if the node is no longer the leader.
    private async Task<string?> TryPostToLeaderAsync(string path, object? body)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, GetUri(Leader, path));
        request.Content = JsonContent.Create(body);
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

    private Task WaitUntilAliveAsync(string node) => Eventually.IsTrueAsync($"{node} to respond", async () =>
    {
        using var timeout = new CancellationTokenSource(ProbeTimeout);
        try
        {
            using var response = await _client.GetAsync(GetUri(node, "/alive"), timeout.Token);
            return response.IsSuccessStatusCode;
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return false;
        }
    });
}
