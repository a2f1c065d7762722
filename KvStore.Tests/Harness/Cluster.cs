using System.Net;
using System.Net.Http.Json;
using System.Text.Json;

namespace KvStore.Tests.Harness;

/// <summary>What a test can ask of any cluster, and wait for, through the HTTP API of its nodes.</summary>
public abstract class Cluster<TNode>
    where TNode : NodeEndpoint
{
    protected const string LeaderId = "leader";

    /// <summary>The <c>CLUSTER_SECRET</c> of every node; empty for none.</summary>
    public string Secret { get; init; } = "";

    /// <summary><c>leader</c>, <c>follower1</c>, <c>follower2</c> and so on, then any that joined.</summary>
    public abstract IReadOnlyList<TNode> Nodes { get; }

    /// <summary>The node named <c>leader</c>, which is the preferred leader, whatever its current role.</summary>
    public TNode Leader => this[LeaderId];

    /// <summary>The nodes other than <see cref="Leader"/>, in order.</summary>
    public IReadOnlyList<TNode> Followers => [.. Nodes.Where(node => node.Id != LeaderId)];

    /// <summary>The nodes that the test has neither stopped nor paused. The waits below ignore the others.</summary>
    public IReadOnlyList<TNode> RunningNodes => [.. Nodes.Where(node => node.IsRunning)];

    public TNode this[string id] => Nodes.Single(node => node.Id == id);

    /// <summary>
    /// Waits until <see cref="Leader"/> is the leader, reports every follower as healthy, and all nodes are connected
    /// to each other. Without those connections, a follower could not win an election.
    /// </summary>
    public virtual async Task WaitUntilHealthyAsync()
    {
        await Leader.WaitForStatusAsync("to lead healthy followers", LeadsHealthyFollowers);

        // Only a node that is not the leader lists its peers under "nodes".
        foreach (var follower in Followers.Where(node => node.IsRunning))
        {
            await follower.WaitForStatusAsync(
                "to connect to its peers",
                status => status.HasProperty("nodes")
                    && GetRunningPeers(status, "nodes").All(peer => peer.GetProperty("connected").GetBoolean()));
        }

        // A follower learns that it has caught up a moment after the leader does.
        foreach (var node in RunningNodes)
        {
            await Eventually.IsTrueAsync($"{node} to admit clients", async () =>
                await node.Client.FetchAsync("/health").OrNullIfUnansweredAsync() is { } health
                && !health.Text.Contains("is catching up with the leader", StringComparison.Ordinal));
        }
    }

    /// <summary>Waits until some node is the leader of all the others, and returns that node.</summary>
    /// <remarks>A frozen leader that resumes reports healthy followers until it hears of its successor.</remarks>
    public Task<TNode> WaitForLeaderAsync() => FindLeaderAsync((status, all) => LeadsHealthyFollowers(status)
        && !all.Any(other => other.GetString("role") == "leader" && other.GetInt64("term") > status.GetInt64("term")));

    /// <summary>Waits until all nodes agree on a leader that reports them all healthy, and returns it.</summary>
    /// <param name="requireCaughtUp">Whether the followers must have no lag. Pass false while clients write.</param>
    public Task<TNode> WaitForStableLeaderAsync(bool requireCaughtUp = true)
    {
        return FindLeaderAsync((status, all) => status.GetString("role") == "leader"
            && GetRunningPeers(status, "followers").Count(IsReady) == all.Length - 1
            && all.All(other => other.HasProperty("leader"))
            && all.DistinctBy(other => other.GetString("leader")).Count() == 1);

        bool IsReady(JsonElement follower) =>
            IsHealthy(follower) && (!requireCaughtUp || follower.GetInt64("lag_entries") == 0);
    }

    /// <summary>Waits until all nodes have applied every entry and have equal state digests.</summary>
    public async Task WaitForConvergenceAsync()
    {
        await Eventually.WaitForAsync(ObserveAsync, HasConverged, Describe, "equal state digests");

        async Task<(long LastIndex, ApiResponse[] Digests)> ObserveAsync()
        {
            var infos = await GetFromAllAsync("/");
            var digests =
                await Task.WhenAll(RunningNodes.Select(node => node.Client.FetchAsync("/replication/digest")));
            return (infos.Max(info => info.GetInt64("last_index")), digests);
        }

        static bool HasConverged((long LastIndex, ApiResponse[] Digests) observed)
        {
            var first = observed.Digests[0];
            return observed.Digests.All(digest => digest.Text == first.Text)
                && first.Json.HasProperty("digest")
                && first.Json.GetInt64("index") >= observed.LastIndex;
        }

        static string Describe((long LastIndex, ApiResponse[] Digests) observed) =>
            string.Join(", ", observed.Digests.Select(digest => digest.Text));
    }

    /// <summary>Waits until the whole log of <see cref="Leader"/> is visible to reads on every follower.</summary>
    public Task WaitUntilVisibleEverywhereAsync() => Leader.WaitForStatusAsync(
        "to report all writes as visible on every follower",
        status => GetRunningPeers(status, "followers")
            .All(follower => follower.GetInt64("shown_index") == status.GetInt64("last_index")));

    /// <summary>Returns the status that <see cref="Leader"/> reports for a follower.</summary>
    public async Task<JsonElement> GetFollowerAsync(string id) =>
        (await Leader.GetStatusAsync()).GetArray("followers").Single(follower => follower.GetString("id") == id);

    /// <summary>Waits until <see cref="GetFollowerAsync"/> is as expected, and returns it.</summary>
    /// <param name="description">Completes "Timed out waiting for …".</param>
    public Task<JsonElement> WaitForFollowerAsync(string id, Func<JsonElement, bool> isExpected, string description) =>
        Eventually.WaitForAsync(() => GetFollowerAsync(id), isExpected, status => $"{status}", description);

    /// <summary>Waits until the cause that the leader reports for a follower's problem contains some text.</summary>
    public Task WaitForFollowerCauseAsync(string id, string text) => WaitForFollowerAsync(
        id,
        status => status.HasProperty("cause") && status.GetString("cause").Contains(text, StringComparison.Ordinal),
        $"the leader to report '{text}' for {id}");

    /// <summary>Returns the index of the last entry in the log of <see cref="Leader"/>.</summary>
    public async Task<long> GetLastIndexAsync() => (await Leader.GetJsonAsync("/")).GetInt64("last_index");

    /// <summary>Stops <see cref="Leader"/> from sending log entries to a follower.</summary>
    public async Task PauseReplicationAsync(string followerId)
    {
        var response = await PostAdminAsync($"/admin/replication/{followerId}/pause");
        Assert.Equal($$"""{"status":"paused","node":"{{followerId}}"}""", response.Text);
    }

    /// <summary>Resumes replication to a follower, and waits until the follower has caught up.</summary>
    public async Task ResumeReplicationAsync(string followerId)
    {
        var response = await PostAdminAsync($"/admin/replication/{followerId}/resume");
        Assert.Equal($$"""{"status":"resumed","node":"{{followerId}}"}""", response.Text);
        await WaitUntilHealthyAsync();
    }

    /// <summary>Changes the write quorum.</summary>
    public Task SetQuorumAsync(int quorum) => PostToCurrentLeaderAsync("/config/quorum", new { quorum });

    /// <summary>Changes the range of the simulated lag.</summary>
    public Task SetLagAsync(int minMs, int maxMs) =>
        PostToCurrentLeaderAsync("/config/lag", new { min_delay_ms = minMs, max_delay_ms = maxMs });

    /// <summary>Makes a node the leader. It also becomes the preferred leader, so no failback follows.</summary>
    public Task TransferLeadershipAsync(TNode to) => Eventually.IsTrueAsync($"{to} to lead", async () =>
    {
        foreach (var node in RunningNodes)
        {
            var response = await TrySendAdminAsync(node, HttpMethod.Post, $"/admin/handover/{to}");
            Assert.True((int?)response?.Status is null or 200 or 404 or 409 or 503, $"{node}: {response}");
            if (response?.Status == HttpStatusCode.OK)
            {
                return (await to.GetStatusAsync()).GetString("role") == "leader";
            }
        }

        return false;
    });

    /// <summary>Waits until <see cref="Leader"/> is the stable leader, and bypasses its failback backoff.</summary>
    public Task RestorePreferredLeaderAsync() => Eventually.IsTrueAsync("the preferred leader to lead", async () =>
    {
        if (await WaitForStableLeaderAsync() == Leader)
        {
            return true;
        }

        await TransferLeadershipAsync(Leader);
        return false;
    });

    /// <summary>Returns whether each of some nodes reports exactly those nodes as voters, and no change.</summary>
    public async Task<bool> AreVotersAsync(IReadOnlyCollection<TNode> voters) =>
        (await Task.WhenAll(voters.Select(TryListMembersAsync))).All(members => HasVoters(members, voters));

    /// <summary>Waits until <see cref="AreVotersAsync"/> is true.</summary>
    public Task WaitForVotersAsync(IReadOnlyCollection<TNode> voters) => Eventually.WaitForAsync(
        () => Task.WhenAll(voters.Select(TryListMembersAsync)),
        lists => lists.All(members => HasVoters(members, voters)),
        lists => string.Join(Environment.NewLine, voters.Zip(lists)),
        $"the voters to be {string.Join(' ', voters)}");

    /// <summary>Returns each member's role by its ID, as a node reports them; null if the node does not.</summary>
    public async Task<Dictionary<string, string>?> TryGetRolesAsync(TNode node) =>
        await TryListMembersAsync(node) is { Status: HttpStatusCode.OK } members ? GetRoles(members) : null;

    /// <summary>Repeats a removal until it succeeds, or an earlier attempt turns out to have succeeded.</summary>
    public Task RemoveMemberEventuallyAsync(TNode via, string id) => RepeatAsync(
        () => TryRemoveMemberAsync(via, id),
        status => status is HttpStatusCode.OK or HttpStatusCode.NotFound,
        $"the removal of {id}");

    /// <summary>Asks a node to add a member, and retries while the response is 503.</summary>
    internal Task<ApiResponse> AddMemberAsync(TNode via, string id, string url) =>
        RepeatAsync(() => TryAddMemberAsync(via, id, url), IsAvailable, $"an answer to the addition of {id}");

    /// <summary>Asks a node to remove a member, and retries while the response is 503.</summary>
    internal Task<ApiResponse> RemoveMemberAsync(TNode via, string id) =>
        RepeatAsync(() => TryRemoveMemberAsync(via, id), IsAvailable, $"an answer to the removal of {id}");

    /// <summary>Asks a node once to add a member. Returns null if no response arrives.</summary>
    internal Task<ApiResponse?> TryAddMemberAsync(TNode via, string id, string url) =>
        TrySendAdminAsync(via, HttpMethod.Post, "/admin/members", new { id, url });

    /// <summary>Asks a node once to remove a member. Returns null if no response arrives.</summary>
    internal Task<ApiResponse?> TryRemoveMemberAsync(TNode via, string id) =>
        TrySendAdminAsync(via, HttpMethod.Delete, $"/admin/members/{id}");

    /// <summary>Waits until all nodes have applied the whole log and show the same state, and returns it.</summary>
    internal async Task<VisibleState> WaitForIdenticalStatesAsync()
    {
        var identical = await Eventually.WaitForAsync(
            ObserveAsync,
            observed => observed.States.All(observed.States[0].IsSameAs)
                && observed.Infos.Select(info => info.GetInt64("applied_index"))
                    .All(index => index == observed.Infos[0].GetInt64("last_index")),
            observed => string.Join(", ", observed.Infos.Zip(observed.States.Select(observed.States[0].IsSameAs))),
            "identical states");
        return identical.States[0];

        async Task<(JsonElement[] Infos, VisibleState[] States)> ObserveAsync() =>
            (await GetFromAllAsync("/"), await Task.WhenAll(RunningNodes.Select(node => node.GetStateAsync())));
    }

    /// <summary>Posts to <see cref="Leader"/> with the cluster secret, if there is one.</summary>
    internal Task<ApiResponse> PostAdminAsync(string path, object? body = null) =>
        SendAdminAsync(Leader, HttpMethod.Post, path, body);

    /// <summary>Sends a request to a node with the cluster secret, if there is one.</summary>
    internal Task<ApiResponse> SendAdminAsync(NodeEndpoint node, HttpMethod method, string path, object? body = null) =>
        node.Client.RequestAsync(
            method, path, body is null ? null : JsonContent.Create(body), Secret.Length > 0 ? Secret : null);

    /// <summary>Calls <see cref="SendAdminAsync"/>, and returns null if no response arrives.</summary>
    internal Task<ApiResponse?> TrySendAdminAsync(TNode node, HttpMethod method, string path, object? body = null) =>
        SendAdminAsync(node, method, path, body).OrNullIfUnansweredAsync();

    /// <summary>Returns the IDs of a cluster's initial nodes.</summary>
    protected static IEnumerable<string> GetInitialIds(int size) =>
        Enumerable.Range(0, size).Select(number => number == 0 ? LeaderId : $"follower{number}");

    private static bool IsHealthy(JsonElement follower) => follower.GetString("state") == "healthy";

    private static bool IsAvailable(HttpStatusCode status) => status != HttpStatusCode.ServiceUnavailable;

    private static Dictionary<string, string> GetRoles(ApiResponse members) => members.Json.GetArray("members")
        .ToDictionary(member => member.GetString("id"), member => member.GetString("role"));

    private static bool HasVoters(ApiResponse? members, IEnumerable<TNode> voters) =>
        members?.Status == HttpStatusCode.OK
        && GetRoles(members).ToHashSet().SetEquals(voters.Select(node => KeyValuePair.Create(node.Id, "voter")))
        && !members.Json.GetProperty("changing").GetBoolean();

    private static async Task<ApiResponse> RepeatAsync(
        Func<Task<ApiResponse?>> send, Func<HttpStatusCode, bool> isFinal, string description)
    {
        var final = await Eventually.WaitForAsync(
            send, response => response is not null && isFinal(response.Status), response => $"{response}", description);
        return final!;
    }

    private Task<ApiResponse?> TryListMembersAsync(TNode node) =>
        TrySendAdminAsync(node, HttpMethod.Get, "/admin/members");

    private Task<JsonElement[]> GetFromAllAsync(string path) =>
        Task.WhenAll(RunningNodes.Select(node => node.GetJsonAsync(path)));

    // The predicate gets one node's replication status, and those of all running nodes.
    private async Task<TNode> FindLeaderAsync(Func<JsonElement, JsonElement[], bool> isLeader)
    {
        var found = await Eventually.WaitForAsync(
            async () =>
            {
                var nodes = RunningNodes;
                var all = await Task.WhenAll(nodes.Select(node => node.GetStatusAsync()));
                return (Leader: nodes.Where((_, index) => isLeader(all[index], all)).FirstOrDefault(), All: all);
            },
            observed => observed.Leader is not null,
            observed => string.Join(Environment.NewLine, observed.All),
            "a leader with healthy followers");
        return found.Leader!;
    }

    // Follows leader changes: a newly elected leader can be replaced at once by a concurrent candidate.
    private async Task PostToCurrentLeaderAsync(string path, object body)
    {
        var response = await RepeatAsync(
            async () => await TrySendAdminAsync(await WaitForLeaderAsync(), HttpMethod.Post, path, body),
            status => IsAvailable(status) && status != HttpStatusCode.NotFound,
            $"the leader to accept POST {path}");
        response.AssertOk();
    }

    private bool LeadsHealthyFollowers(JsonElement status) =>
        status.GetString("role") == "leader" && GetRunningPeers(status, "followers").All(IsHealthy);

    private IEnumerable<JsonElement> GetRunningPeers(JsonElement status, string property) =>
        status.GetArray(property).IntersectBy(RunningNodes.Select(node => node.Id), peer => peer.GetString("id"));
}
