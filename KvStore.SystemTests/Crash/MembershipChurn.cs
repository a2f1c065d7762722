using System.Net;

namespace KvStore.SystemTests.Crash;

/// <summary>An operator who keeps removing random nodes and adding them back, in spite of all faults.</summary>
internal sealed class MembershipChurn(ProcessCluster cluster, int seed) : IAsyncDisposable
{
    private const int MaxThinkTimeMs = 500;

    private readonly Random _random = new(seed);
    private Task _running = Task.CompletedTask;
    private volatile bool _isStopping;

    /// <summary>Starts or resumes the changes.</summary>
    public void Start()
    {
        _isStopping = false;
        _running = Task.Run(RunAsync);
    }

    /// <summary>Ends the changes, and waits until every node is a voter again. The faults must have ended.</summary>
    public async Task StopAndRestoreAsync()
    {
        _isStopping = true;
        await _running;
        await Eventually.WaitForAsync(
            AddAllAsync, state => state.AreVoters, state => state.Lists, "every node to be a voter again");

        async Task<(bool AreVoters, string Lists)> AddAllAsync()
        {
            foreach (var node in cluster.Nodes)
            {
                await AddAsync(cluster.PickNode(_random), node); // This has no effect on a member.
            }

            var lists = await Task.WhenAll(
                cluster.Nodes.Select(node => cluster.TrySendAdminAsync(node, HttpMethod.Get, "/admin/members")));
            return (await cluster.AreVotersAsync(cluster.Nodes), string.Join('\n', cluster.Nodes.Zip(lists)));
        }
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private Task<ApiResponse?> AddAsync(ProcessNode via, ProcessNode node) =>
        cluster.TryAddMemberAsync(via, node.Id, cluster.Network.GetMemberUrl(node));

    private async Task RunAsync()
    {
        while (!_isStopping)
        {
            await Task.Delay(_random.Next(MaxThinkTimeMs));

            // The node that is asked may be outdated or removed, so some of the requests make no sense.
            var via = cluster.PickNode(_random);
            if (await cluster.TryGetRolesAsync(via) is not { } roles)
            {
                continue;
            }

            var node = cluster.PickNode(_random);
            var isRemoval = roles.ContainsKey(node.Id);
            var reply = isRemoval ? await cluster.TryRemoveMemberAsync(via, node.Id) : await AddAsync(via, node);
            cluster.Log.Add($"== {(isRemoval ? "Remove" : "Add")} {node} through {via}: {reply?.Status}");
            Assert.True(
                reply?.Status is null or HttpStatusCode.OK or HttpStatusCode.NotFound or HttpStatusCode.Conflict
                    or HttpStatusCode.ServiceUnavailable,
                $"Unexpected response: {reply}");
        }
    }
}
