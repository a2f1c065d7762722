using System.Net;
using System.Net.Http.Headers;
using KvStore.Cli.Infrastructure;
using KvStore.Client.Api;

namespace KvStore.Cli.Cluster;

/// <summary>
/// Reads and changes the membership, and follows the cluster through failovers and through the removal of the nodes
/// that it started with. Every method reports failure as a <see cref="CliException"/>.
/// </summary>
/// <param name="report">Receives the reason for a wait, possibly the same one many times.</param>
internal sealed class MembershipClient(
    ClusterClient client, AuthenticationHeaderValue? credentials, Action<string> report)
{
    public const string MembersPath = "/admin/members";

    private const string QuorumPath = "/config/quorum";
    private const string NoLeader = "The cluster has no leader.";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);

    // Once a follower has responded, this is how long the leader has to do so. Its view is the better one.
    private static readonly TimeSpan LeaderGracePeriod = TimeSpan.FromMilliseconds(250);

    private readonly List<Uri> _addresses = [.. client.Addresses];
    private string? _clusterId;
    private bool _hasResponse;

    /// <summary>Whether to keep trying if no node has ever responded, which usually means a wrong address.</summary>
    public bool WaitsForStartup { get; init; }

    /// <summary>Returns the members as the leader knows them, or else as another node does.</summary>
    public async Task<MembersInfo> ListAsync(CancellationToken cancellationToken)
    {
        NodeResponse? node;
        int knownAddresses;
        do
        {
            knownAddresses = _addresses.Count;
            node = await FindNodeAsync(cancellationToken);
        }
        while (node?.IsLeader != true && _addresses.Count > knownAddresses);

        var result = node is null ? null : await SendAsync(HttpMethod.Get, node, MembersPath, null, cancellationToken);
        return result?.Members
            ?? throw new CliException($"The members could not be read. {result?.Error ?? "No node responds."}");
    }

    /// <summary>Waits until the leader responds, and returns the members as it knows them.</summary>
    public async Task<MembersInfo> ListOnLeaderAsync(CancellationToken cancellationToken) =>
        (await SendToLeaderAsync(HttpMethod.Get, MembersPath, body: null, cancellationToken)).Members!;

    /// <summary>Sets the write quorum, and returns once that is committed.</summary>
    public Task SetWriteQuorumAsync(int quorum, CancellationToken cancellationToken) =>
        SendToLeaderAsync(HttpMethod.Post, QuorumPath, new { quorum }, cancellationToken);

    /// <summary>Adds a learner, and returns once that is committed.</summary>
    public async Task<MembersInfo> AddAsync(string id, Uri url, CancellationToken cancellationToken)
    {
        var body = new { id, url = url.OriginalString };
        while (true)
        {
            var node = await WaitForLeaderAsync(cancellationToken);
            var result = await SendAsync(HttpMethod.Post, node, MembersPath, body, cancellationToken);
            if (result.Members is { } members)
            {
                return members;
            }

            await WaitToRetryAsync(result, cancellationToken);
        }
    }

    /// <summary>Waits until a member that was added is a voter.</summary>
    public async Task<MembersInfo> WaitForVoterAsync(string id, CancellationToken cancellationToken)
    {
        while (true)
        {
            var node = await WaitForLeaderAsync(cancellationToken);
            var member = node.FindMember(id);
            if (member is { Role: MemberInfo.Voter }
                && (await SendAsync(HttpMethod.Get, node, MembersPath, null, cancellationToken)).Members is { } members)
            {
                return members;
            }

            // A follower, or a leader that is cut off, may not have heard of the member yet.
            if (member is null && node is { IsLeader: true, Info.Problem: null })
            {
                throw new CliException($"{id} was removed before it became a voter.");
            }

            report(DescribeProgress(id, node.Info.Followers?.FirstOrDefault(follower => follower.Id == id)));
            await Task.Delay(RetryInterval, cancellationToken);
        }
    }

    /// <summary>Removes a member, and returns once the removal is complete.</summary>
    public async Task<MembersInfo> RemoveAsync(string id, CancellationToken cancellationToken)
    {
        var path = $"{MembersPath}/{Uri.EscapeDataString(id)}";
        var mayHaveRemoved = false;
        while (true)
        {
            var node = await WaitForLeaderAsync(cancellationToken);
            var result = await SendAsync(HttpMethod.Delete, node, path, body: null, cancellationToken);

            // An earlier attempt has succeeded, and only its response was lost.
            if (result.Status == HttpStatusCode.NotFound && mayHaveRemoved)
            {
                result = await SendAsync(HttpMethod.Get, node, MembersPath, body: null, cancellationToken);
            }

            if (result.Members is { } members)
            {
                return members;
            }

            mayHaveRemoved |= node.FindMember(id) is not null;
            await WaitToRetryAsync(result, cancellationToken);
        }
    }

    private static string DescribeProgress(string id, FollowerInfo? progress) => progress switch
    {
        null => $"{id} is not a voter yet.",
        { State: "catching-up", MatchIndex: > 0 } => string.Create(
            CultureInfo.InvariantCulture, $"{id} is catching up: {progress.LagEntries:N0} entries remain."),
        { State: NodeStatus.UnreachableState } => $"The leader cannot reach {id}. {progress.Cause}",
        { Cause: { } cause } => cause,
        _ => $"{id} has caught up, and is being promoted.",
    };

    private Task<MembersResult> SendAsync(
        HttpMethod method, NodeResponse node, string path, object? body, CancellationToken cancellationToken) =>
        client.SendMembersRequestAsync(method, new Uri(node.Address, path), body, credentials, cancellationToken);

    // For the requests that a follower does not forward.
    private async Task<MembersResult> SendToLeaderAsync(
        HttpMethod method, string path, object? body, CancellationToken cancellationToken)
    {
        while (true)
        {
            var node = await WaitForLeaderAsync(cancellationToken);
            var result = node.IsLeader ? await SendAsync(method, node, path, body, cancellationToken) : null;
            if (result is { Error: null })
            {
                return result;
            }

            // A node that has just lost its leadership no longer has the leader's paths.
            if (result is null or { Status: HttpStatusCode.NotFound })
            {
                result = new MembersResult(null, null, $"The leader, {node.LeaderId}, does not respond.");
            }

            await WaitToRetryAsync(result, cancellationToken);
        }
    }

    private Task WaitToRetryAsync(MembersResult result, CancellationToken cancellationToken)
    {
        if (result.Status is not (null or HttpStatusCode.ServiceUnavailable))
        {
            throw new CliException(result.Error!);
        }

        report(result.Error!);
        return Task.Delay(RetryInterval, cancellationToken);
    }

    // Returns the leader or, if that is out of reach, a follower that forwards requests to it.
    private async Task<NodeResponse> WaitForLeaderAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var knownAddresses = _addresses.Count;
            var node = await FindNodeAsync(cancellationToken);
            if (node?.LeaderId is not null)
            {
                return node;
            }

            if (_addresses.Count == knownAddresses)
            {
                report(node is null ? "No node responds." : node.Info.Problem ?? NoLeader);
                await Task.Delay(RetryInterval, cancellationToken);
            }
        }
    }

    // Asks all known addresses at once, and learns more from the responses. Returns the best-informed node.
    private async Task<NodeResponse?> FindNodeAsync(CancellationToken cancellationToken)
    {
        using var done = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var probes = _addresses.ConvertAll(address => client.ProbeAsync(address, done.Token));
        await foreach (var probe in Task.WhenEach(probes))
        {
            if (probe is { IsCompletedSuccessfully: true, Result.Response.LeaderId: not null })
            {
                done.CancelAfter(LeaderGracePeriod);
            }
        }

        cancellationToken.ThrowIfCancellationRequested();
        var results = probes.Where(probe => !probe.IsCanceled).Select(probe => probe.Result).ToList();
        var responses = results.Select(result => result.Response).OfType<NodeResponse>().ToList();
        if (responses.Count == 0 && !_hasResponse && !WaitsForStartup)
        {
            throw ClusterClient.NoNodeResponded(results);
        }

        // The first address that reaches a cluster selects it.
        _hasResponse = true;
        _clusterId ??= responses.Find(response => response.Info.ClusterId is not null)?.Info.ClusterId;
        responses.RemoveAll(response => response.Info.ClusterId != _clusterId);
        var advertised = responses.SelectMany(response => response.GetAddresses()).Select(node => node.Address);
        _addresses.AddRange([.. advertised.Except(_addresses)]);

        var best = responses.MaxBy(
            node => (node.LeaderId is not null, node.Info.Term, node.IsLeader, node.Info.CommitIndex));
        return best is { Info.Members: null }
            ? throw new CliException($"{best.Info.Id} runs a release that has no membership changes. Upgrade it first.")
            : best;
    }
}
