using System.Net;
using Polly;

namespace KvStore.Client;

/// <summary>
/// Finds a cluster's leader on demand, and reads and changes its members. It follows the cluster through failovers and
/// through the removal of the nodes that it started with. This class is not thread-safe.
/// </summary>
/// <remarks>
/// A method that waits has no time limit other than its cancellation token. It repeats a request after a transient
/// failure, and throws <see cref="NodeException"/> if the cluster refuses it.
/// </remarks>
/// <param name="nodes">Sends the requests.</param>
/// <param name="seeds">The addresses to start at. The first that reaches a cluster selects that cluster.</param>
public sealed class ClusterClient(NodeClient nodes, IReadOnlyList<Uri> seeds)
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(2);

    // Once a follower has responded, this is how long the leader has to do so. Its view is the better one.
    private static readonly TimeSpan LeaderGracePeriod = TimeSpan.FromMilliseconds(250);

    private readonly List<Uri> _addresses = [.. seeds];
    private string? _clusterId;
    private bool _hasResponse;
    private string? _reportedReason;
    private long? _reportedAt;

    /// <summary>The client for requests to a single node.</summary>
    public NodeClient Nodes => nodes;

    /// <summary>The addresses to start at.</summary>
    public IReadOnlyList<Uri> Seeds => seeds;

    /// <summary>Tells the operator what to do if no seed responds.</summary>
    public string SeedsHint { get; init; } = "Start the cluster, or check its addresses.";

    /// <summary>Whether to keep trying if no node has ever responded, which usually means a wrong address.</summary>
    public bool WaitsForStartup { get; set; }

    /// <summary>Receives <see cref="WaitReason"/> when it has changed, at most every two seconds.</summary>
    public Action<string>? OnWaiting { get; set; }

    /// <summary>Why a method last had to wait, or null if none has.</summary>
    public string? WaitReason { get; private set; }

    /// <summary>Asks all seeds for their status at once, and returns the responses in the order of the seeds.</summary>
    /// <exception cref="NodeException">No node responded. The message says why, for each address.</exception>
    public async Task<IReadOnlyList<NodeResponse>> PollSeedsAsync(CancellationToken cancellationToken)
    {
        var polls = await Task.WhenAll(seeds.Select(seed => NodeResponse.TryPollAsync(nodes, seed, cancellationToken)));
        List<NodeResponse> responses = [.. polls.Select(poll => poll.Response).OfType<NodeResponse>()];
        return responses.Count > 0 ? responses : throw NoNodeResponded(polls);
    }

    /// <summary>Asks the seeds for their status, and then every member that they advertise. It does not wait.</summary>
    /// <returns>The status, with the leader first and the other members in the order of their IDs.</returns>
    /// <exception cref="NodeException">No seed responded.</exception>
    public async Task<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken)
    {
        var responses = await PollSeedsAsync(cancellationToken);
        var tried = seeds.ToHashSet();
        while (true)
        {
            var clusterId = NodeResponse.FindClusterId(responses);
            responses = [.. responses
                .Where(response => (response.Info.ClusterId ?? clusterId) == clusterId)
                .DistinctBy(response => (response.Info.Id, response.Info.StoreId))];
            var source = NodeResponse.FindBestInformed(responses)!;
            var members = source.Info.Members
                .OrderBy(member => member.Id != source.LeaderId)
                .ThenBy(member => member.Id, StringComparer.Ordinal);
            var status = ClusterStatus.Create(members, responses);

            var untried = responses
                .SelectMany(response => response.GetAddresses())
                .Where(node => status.Find(node.Id) is { Status: null })
                .Select(node => node.Address)
                .Except(tried)
                .ToList();
            if (untried.Count == 0)
            {
                return status;
            }

            tried.UnionWith(untried);
            responses = [.. responses, .. await NodeResponse.PollAsync(nodes, untried, cancellationToken)];
        }
    }

    /// <summary>Waits until the leader itself responds.</summary>
    public Task<NodeResponse> WaitForLeaderAsync(CancellationToken cancellationToken) =>
        SendToLeaderAsync(Task.FromResult, cancellationToken);

    /// <summary>Sends a request to the leader, and up to twice more if it fails while the leader changes.</summary>
    /// <param name="send">Sends the request to a leader. A failed attempt may have taken effect.</param>
    /// <param name="leaderTimeout">The longest wait for a leader before each attempt.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    /// <exception cref="TimeoutException">There was no leader for the first attempt.</exception>
    /// <exception cref="NodeException">The failure of the last attempt.</exception>
    public async Task<T> FollowLeaderAsync<T>(
        Func<NodeResponse, Task<T>> send, TimeSpan leaderTimeout, CancellationToken cancellationToken)
    {
        const int MaxRetries = 2;
        var leader = await TryWaitForLeaderAsync() ?? throw new TimeoutException(WaitReason);
        var pipeline = new ResiliencePipelineBuilder().AddRetry(new()
        {
            MaxRetryAttempts = MaxRetries,
            Delay = TimeSpan.Zero,
            ShouldHandle = async attempt =>
                attempt is { AttemptNumber: < MaxRetries, Outcome.Exception: NodeException e }
                && (e.IsTransient || e.StatusCode == HttpStatusCode.NotFound)
                && await TryFindSuccessorAsync(),
        });
        return await pipeline.Build().ExecuteAsync(async _ => await send(leader), cancellationToken);

        async Task<bool> TryFindSuccessorAsync()
        {
            var failedTerm = leader.Info.Term;
            leader = await TryWaitForLeaderAsync() ?? leader;
            return leader.Info.Term != failedTerm;
        }

        async Task<NodeResponse?> TryWaitForLeaderAsync()
        {
            using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            deadline.CancelAfter(leaderTimeout);
            try
            {
                return await WaitForLeaderAsync(deadline.Token);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                return null;
            }
        }
    }

    /// <summary>Returns the members as the leader knows them, or else as another node does. It does not wait.</summary>
    public async Task<MembersInfo> GetMembersAsync(CancellationToken cancellationToken)
    {
        var node = await SearchAsync(node => node.IsLeader, cancellationToken);
        var address = node?.Address ?? throw new NodeException("No node responds.");
        return await nodes.GetMembersAsync(address, cancellationToken);
    }

    /// <summary>Adds a learner, and returns once that is committed.</summary>
    public Task<MembersInfo> AddMemberAsync(NodeAddress member, CancellationToken cancellationToken)
    {
        var body = new MemberBody(member.Id, member.Address.OriginalString);
        return SendAsync(node => nodes.AddMemberAsync(node.Address, body, cancellationToken), cancellationToken);
    }

    /// <summary>Adds a read replica, and returns once that is committed.</summary>
    public Task<MembersInfo> AddReadReplicaAsync(NodeAddress member, CancellationToken cancellationToken)
    {
        var body = new MemberBody(member.Id, member.Address.OriginalString);
        return SendAsync(node => nodes.AddReadReplicaAsync(node.Address, body, cancellationToken), cancellationToken);
    }

    /// <summary>Makes a read replica a voter, or a voter a read replica, and returns once that is complete.</summary>
    public Task<MembersInfo> SetVotingAsync(string id, bool isVoting, CancellationToken cancellationToken) =>
        SendAsync(node => nodes.SetVotingAsync(node.Address, id, isVoting, cancellationToken), cancellationToken);

    /// <summary>Waits until a read replica that was added has caught up.</summary>
    public async Task<MembersInfo> WaitForReadReplicaAsync(string id, CancellationToken cancellationToken)
    {
        return await SendToLeaderAsync(CheckAsync, cancellationToken)
            ?? throw new NodeException($"{id} was removed before it had caught up.");

        async Task<MembersInfo?> CheckAsync(NodeResponse leader) =>
            leader.Info.Followers?.FirstOrDefault(follower => follower.Id == id) switch
            {
                { State: NodeCondition.Healthy } => await nodes.GetMembersAsync(leader.Address, cancellationToken),
                null when leader.Info.Problem is null => null,
                _ => throw new NodeException(DescribeProgress(id, leader)),
            };
    }

    /// <summary>Waits until a member that was added is a voter.</summary>
    public async Task<MembersInfo> WaitForVoterAsync(string id, CancellationToken cancellationToken)
    {
        return await SendAsync(CheckAsync, cancellationToken)
            ?? throw new NodeException($"{id} was removed before it became a voter.");

        async Task<MembersInfo?> CheckAsync(NodeResponse node) => node.FindMember(id) switch
        {
            { Role: MemberInfo.Voter } => await nodes.GetMembersAsync(node.Address, cancellationToken),

            // A follower, or a leader that is cut off, may not have heard of the member yet.
            null when node is { IsLeader: true, Info.Problem: null } => null,
            _ => throw new NodeException(DescribeProgress(id, node)),
        };
    }

    /// <summary>Removes a member, and returns once the removal is complete.</summary>
    public Task<MembersInfo> RemoveMemberAsync(string id, CancellationToken cancellationToken)
    {
        var removal = new MemberRemoval(id);
        return SendAsync(node => removal.SendAsync(nodes, node, cancellationToken), cancellationToken);
    }

    /// <summary>Repeats a request that a follower does not forward, until the leader has accepted it.</summary>
    /// <param name="send">Sends the request. A transient <see cref="NodeException"/> makes it run again.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    internal Task<T> SendToLeaderAsync<T>(Func<NodeResponse, Task<T>> send, CancellationToken cancellationToken)
    {
        return SendAsync(SendIfLeaderAsync, cancellationToken);

        async Task<T> SendIfLeaderAsync(NodeResponse node)
        {
            try
            {
                if (node.IsLeader)
                {
                    return await send(node);
                }
            }
            catch (NodeException e) when (e.StatusCode == HttpStatusCode.NotFound)
            {
                // A node that has just lost its leadership no longer has the leader's paths.
            }

            throw new NodeException($"The leader, {node.LeaderId}, does not respond.");
        }
    }

    private static string DescribeProgress(string id, NodeResponse node) =>
        node.Info.Followers?.FirstOrDefault(follower => follower.Id == id) switch
        {
            null => $"{id} is not a voter yet.",
            { State: "catching-up", MatchIndex: > 0, LagEntries: var lag } =>
                string.Create(CultureInfo.InvariantCulture, $"{id} is catching up: {lag:N0} entries remain."),
            { State: "unreachable", Cause: var cause } => $"The leader cannot reach {id}. {cause}",
            { Cause: { } cause } => cause,
            _ => $"{id} has caught up, and is being promoted.",
        };

    // Sends to the leader or, if that is out of reach, to a follower that forwards the request to it. A transient
    // exception from the function is the reason to wait and to call it again.
    private Task<T> SendAsync<T>(Func<NodeResponse, Task<T>> send, CancellationToken cancellationToken)
    {
        return Retries.RepeatAsync(AttemptAsync, ShouldRepeat, RetryInterval, ReportWait, cancellationToken);

        bool ShouldRepeat(NodeException failure) => failure.IsTransient && (_hasResponse || WaitsForStartup);

        async Task<T> AttemptAsync() => await SearchAsync(node => node.LeaderId is not null, cancellationToken) switch
        {
            null => throw new NodeException("No node responds."),
            { LeaderId: null } node => throw new NodeException(node.Info.Problem ?? "The cluster has no leader."),
            var node => await send(node),
        };
    }

    private void ReportWait(string reason)
    {
        WaitReason = reason;
        if (reason != _reportedReason && (_reportedAt is not { } at || Stopwatch.GetElapsedTime(at) >= ReportInterval))
        {
            _reportedReason = reason;
            _reportedAt = Stopwatch.GetTimestamp();
            OnWaiting?.Invoke(reason);
        }
    }

    // Follows the addresses that the nodes advertise, until the best-informed node will do or none is left to ask.
    private async Task<NodeResponse?> SearchAsync(Predicate<NodeResponse> willDo, CancellationToken cancellationToken)
    {
        NodeResponse? node;
        int knownAddresses;
        do
        {
            knownAddresses = _addresses.Count;
            node = await FindNodeAsync(cancellationToken);
        }
        while ((node is null || !willDo(node)) && _addresses.Count > knownAddresses);

        return node;
    }

    // Asks all known addresses at once, and learns more from the responses. Returns the best-informed node.
    private async Task<NodeResponse?> FindNodeAsync(CancellationToken cancellationToken)
    {
        using var done = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var polls = _addresses.ConvertAll(address => NodeResponse.TryPollAsync(nodes, address, done.Token));
        await foreach (var poll in Task.WhenEach(polls))
        {
            if (poll is { IsCompletedSuccessfully: true, Result.Response.LeaderId: not null })
            {
                done.CancelAfter(LeaderGracePeriod);
            }
        }

        cancellationToken.ThrowIfCancellationRequested();
        var results = polls.Where(poll => !poll.IsCanceled).Select(poll => poll.Result).ToList();
        var responses = results.Select(result => result.Response).OfType<NodeResponse>().ToList();
        if (responses.Count == 0 && !_hasResponse && !WaitsForStartup)
        {
            throw NoNodeResponded(results);
        }

        _hasResponse = true;
        _clusterId ??= NodeResponse.FindClusterId(responses);
        responses.RemoveAll(response => response.Info.ClusterId != _clusterId);
        var advertised = responses.SelectMany(response => response.GetAddresses()).Select(node => node.Address);
        _addresses.AddRange([.. advertised.Except(_addresses)]);
        return NodeResponse.FindBestInformed(responses);
    }

    private NodeException NoNodeResponded(IEnumerable<(NodeResponse?, string? Error)> polls) => new(string.Join(
        Environment.NewLine, ["No node responded.", .. polls.Select(poll => $"  {poll.Error}"), SeedsHint]));
}
