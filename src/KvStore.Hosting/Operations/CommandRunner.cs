using System.Text.Json;
using System.Text.Json.Serialization;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;

namespace KvStore.Hosting;

/// <summary>Runs one of the <see cref="ResourceCommands"/> against a cluster.</summary>
internal sealed class CommandRunner(KvStoreResource cluster, ExecuteCommandContext context)
{
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(10);

    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    };

    private CancellationToken Token => context.CancellationToken;

    public async Task<ExecuteCommandResult> SetQuorumAsync()
    {
        var quorum = context.Arguments.GetInt32("quorum");
        var change = await SendAsync((client, leader) => client.SetWriteQuorumAsync(leader.Address, quorum, Token));
        return Success($"{change.NewQuorum} of {change.TotalFollowers} followers must acknowledge a write.", change);
    }

    public async Task<ExecuteCommandResult> SetLagAsync()
    {
        var wanted = new LagInfo(context.Arguments.GetInt32("min"), context.Arguments.GetInt32("max"));
        var lag = await SendAsync((client, leader) => client.SetLagAsync(leader.Address, wanted, Token));
        return Success($"The simulated lag is {lag.MinDelayMs} to {lag.MaxDelayMs} ms.", lag);
    }

    public async Task<ExecuteCommandResult> BackUpAsync()
    {
        var backup = await SendAsync((client, leader) => client.CreateBackupAsync(leader.Address, Token));
        return Success($"Backed up {cluster.ShardName ?? "the cluster"} at index {backup.Version}.", backup);
    }

    public async Task<ExecuteCommandResult> RemoveMemberAsync(string id)
    {
        var removal = new MemberRemoval(id);
        var members = await SendAsync((client, leader) => removal.SendAsync(client, leader, Token));
        await ClusterMonitor.RefreshAsync(cluster, context.Services, Token);
        return Success($"{id} was removed from the cluster.", members);
    }

    public async Task<ExecuteCommandResult> AddMemberAsync(string id)
    {
        var member = new MemberBody(id, KvStoreNodeResource.GetPeerUrl(id));
        var members = await SendAsync((client, leader) => client.AddMemberAsync(leader.Address, member, Token));
        await ClusterMonitor.RefreshAsync(cluster, context.Services, Token);
        return Success($"{id} was added, and becomes a voter once it has caught up.", members);
    }

    public async Task<ExecuteCommandResult> TransferLeadershipAsync(string id)
    {
        var response = await SendAsync((client, leader) => client.TransferLeadershipAsync(leader.Address, id, Token));
        return Success($"{id} is now the leader.", response);
    }

    public async Task<ExecuteCommandResult> SetPausedAsync(string id, bool isPaused)
    {
        var response = await SendAsync((client, leader) => client.SetPausedAsync(leader.Address, id, isPaused, Token));
        return Success($"Replication to {id} {(isPaused ? "is paused" : "has resumed")}.", response);
    }

    public async Task<ExecuteCommandResult> IsolateAsync(KvStoreNodeResource node)
    {
        var seconds = context.Arguments.GetInt32("seconds");
        var client = (await cluster.CreateClientAsync(Token)).Nodes;
        var response = await client.IsolateAsync(await node.HttpEndpoint.GetUrlAsync(Token), seconds, Token);
        return Success($"{node.Id} is isolated for {seconds} s.", response);
    }

    public async Task<ExecuteCommandResult> CrashAsync(KvStoreNodeResource node)
    {
        var client = (await cluster.CreateClientAsync(Token)).Nodes;
        var info = await client.GetInfoAsync(await node.HttpEndpoint.GetUrlAsync(Token), isLoadBalancer: false, Token);
        using var process = Process.GetProcessById(info.Pid);
        process.Kill();
        return Success($"{node.Id} was killed. Use Start to restart it.", info);
    }

    private static ExecuteCommandResult Success<T>(string message, T response) =>
        CommandResults.Success(message, JsonSerializer.Serialize(response, Json), CommandResultFormat.Json);

    /// <summary>Sends a request to the leader, and waits up to 10 s for each election.</summary>
    /// <exception cref="NodeException">There is no leader, or the request has failed.</exception>
    private async Task<T> SendAsync<T>(Func<NodeClient, NodeResponse, Task<T>> send)
    {
        var client = await cluster.CreateClientAsync(Token);
        try
        {
            return await client.FollowLeaderAsync(leader => send(client.Nodes, leader), LeaderTimeout, Token);
        }
        catch (TimeoutException)
        {
            throw new NodeException($"{await cluster.PollAsync(Token)}.");
        }
    }
}
