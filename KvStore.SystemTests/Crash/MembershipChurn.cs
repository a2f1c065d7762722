using System.Net;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Crash;

/// <summary>An operator who keeps removing random nodes and adding them back, in spite of all faults.</summary>
internal sealed class MembershipChurn(IClusterEndpoints cluster, int seed, ITestOutputHelper output) : IAsyncDisposable
{
    private const int MaxThinkTimeMs = 500;

    private readonly MembersClient _members = new(cluster);
    private readonly Random _random = new(seed);
    private readonly Dictionary<string, string> _urls = [];
    private Task _running = Task.CompletedTask;
    private volatile bool _isStopping;

    /// <summary>Starts the changes. Every node must be a member.</summary>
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
                foreach (var (id, url) in _urls)
                {
                    await _members.AddAsync(cluster.PickNode(_random), id, url);
                }

                return await Task.WhenAll(cluster.NodeIds.Select(_members.ListAsync));
            },
            replies => replies.All(reply => reply.HasVoters(cluster.NodeIds)),
            replies => string.Join(Environment.NewLine, cluster.NodeIds.Zip(replies)),
            "every node to be a voter again");
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
        _members.Dispose();
    }

    private async Task RunAsync()
    {
        while (!_isStopping)
        {
            await Task.Delay(_random.Next(MaxThinkTimeMs));

            // The node that is asked may be outdated or removed, so some of the requests make no sense.
            var node = cluster.PickNode(_random);
            var list = await _members.ListAsync(node);
            if (list.Code != HttpStatusCode.OK)
            {
                continue;
            }

            foreach (var member in list.Json.GetArray("members"))
            {
                _urls.TryAdd(member.GetString("id"), member.GetString("url"));
            }

            var id = cluster.PickNode(_random);
            var isRemoval = list.Roles.ContainsKey(id);
            var reply = isRemoval ? await _members.RemoveAsync(node, id) : await _members.AddAsync(node, id, _urls[id]);
            output.WriteLine($"{(isRemoval ? "Remove" : "Add")} {id} through {node}: {reply.Code}");
            Assert.True(
                reply.Code is null or HttpStatusCode.OK or HttpStatusCode.NotFound or HttpStatusCode.Conflict
                    or HttpStatusCode.ServiceUnavailable,
                $"Unexpected response: {reply}");
        }
    }
}
