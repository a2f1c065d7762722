using System.Net;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Crash;

/// <summary>An operator who keeps removing random nodes and adding them back, in spite of all faults.</summary>
internal sealed class MembershipChurn(Cluster cluster, int seed, ITestOutputHelper output) : IAsyncDisposable
{
    private const int MaxThinkTimeMs = 500;

    private readonly MembersClient _members = new(cluster);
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
            async () =>
            {
                foreach (var id in Cluster.Nodes)
                {
                    await AddAsync(PickNode(), id); // This has no effect on a member.
                }

                return await Task.WhenAll(Cluster.Nodes.Select(_members.ListAsync));
            },
            replies => replies.All(reply => reply.HasVoters(Cluster.Nodes)),
            replies => string.Join(Environment.NewLine, Cluster.Nodes.Zip(replies)),
            "every node to be a voter again");
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
        _members.Dispose();
    }

    private string PickNode() => Cluster.Nodes[_random.Next(Cluster.Nodes.Count)];

    private Task<MembersReply> AddAsync(string node, string id) =>
        _members.AddAsync(node, id, cluster.GetLinkedUrl(id));

    private async Task RunAsync()
    {
        while (!_isStopping)
        {
            await Task.Delay(_random.Next(MaxThinkTimeMs));

            // The node that is asked may be outdated or removed, so some of the requests make no sense.
            var node = PickNode();
            var list = await _members.ListAsync(node);
            if (list.Code != HttpStatusCode.OK)
            {
                continue;
            }

            var id = PickNode();
            var isRemoval = list.Roles.ContainsKey(id);
            var reply = isRemoval ? await _members.RemoveAsync(node, id) : await AddAsync(node, id);
            output.WriteLine($"{(isRemoval ? "Remove" : "Add")} {id} through {node}: {reply.Code}");
            Assert.True(
                reply.Code is null or HttpStatusCode.OK or HttpStatusCode.NotFound or HttpStatusCode.Conflict
                    or HttpStatusCode.ServiceUnavailable,
                $"Unexpected response: {reply}");
        }
    }
}
