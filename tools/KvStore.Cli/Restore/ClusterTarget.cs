using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Restore;

/// <summary>A running cluster, whose leader's Redis listener is found through the HTTP API. Thread-safe.</summary>
/// <remarks>The addresses that the nodes advertise to Redis clients do not work inside their containers.</remarks>
internal sealed class ClusterTarget(ClusterClient cluster, CliContext context, CancellationToken cancellationToken)
    : IWriteTarget
{
    private volatile ClusterClient? _members; // The node that the operator has named may be the one that fails.

    /// <summary>The ID of the cluster; null before the first connection.</summary>
    public string? ClusterId { get; private set; }

    /// <summary>The name of the cluster, if it is one of several shards.</summary>
    public string? Name { get; init; }

    /// <summary>The slots of the cluster, if it is one of several shards.</summary>
    public SlotSet? Slots { get; init; }

    /// <inheritdoc/>
    public IReadOnlyList<IWriteTarget> Shards { get => field ?? [this]; set; }

    public bool Owns(ReadOnlySpan<byte> key) => Slots?.Contains(HashSlot.Of(key)) != false;

    public RespClient ConnectToLeader()
    {
        try
        {
            // The callers have threads of their own, and use blocking sockets.
            return ConnectAsync().GetAwaiter().GetResult();
        }
        catch (Exception e) when (e is NodeException or CliException)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <exception cref="NodeException">No node responds, or the credentials are refused.</exception>
    /// <exception cref="CliException">There is no leader with a Redis listener.</exception>
    /// <exception cref="IOException">The listener is unreachable.</exception>
    public async Task<RespClient> ConnectAsync()
    {
        var status = await (_members ?? cluster).GetStatusAsync(cancellationToken);
        var addresses = status.Nodes.Where(node => node.Status is not null).Select(node => node.Address);
        _members ??= new ClusterClient(cluster.Nodes, [.. cluster.Seeds.Union(addresses)]);
        var leader = status.GetReachableLeader();
        var locations = await cluster.Nodes.GetLocationsAsync(leader.Address, cancellationToken);
        var address = new UriBuilder(
            locations.RedisUrl ?? throw new CliException($"Set REDIS_PORT on {leader.Id}: this command needs it."));
        if (context.GetAdminPassword() is { } password)
        {
            address.UserName = "default";
            address.Password = Uri.EscapeDataString(password);
        }

        ClusterId ??= status.ClusterId;
        if (status.ClusterId != ClusterId)
        {
            throw new CliException($"{leader.Id} now belongs to another cluster, as after a restore.");
        }

        var endpoint = new RedisEndpoint(address.Uri, context.GetCertificates());
        var client = new RespClient(endpoint);
        try
        {
            // If only the HTTP port is forwarded to this machine, another server may have the Redis port.
            var info = client.ExecuteOrThrow("INFO", "replication").ToText();
            return info.Contains($"master_replid:{ClusterId}", StringComparison.Ordinal)
                ? client
                : throw new CliException($"The server at {endpoint} is not {leader.Id}. Run the command on a node.");
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    public override string ToString() => Name ?? "cluster";
}
