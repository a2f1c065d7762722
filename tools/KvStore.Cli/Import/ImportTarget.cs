using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>The destination of an import: KvStore or Redis, with or without shards. Thread-safe.</summary>
/// <remarks>
/// Every KvStore node also acts as a Redis Sentinel. The target learns the other nodes through <c>SENTINEL</c>, so it
/// can still find the leader after the node that the operator named has failed.
/// </remarks>
internal sealed class ImportTarget(RedisEndpoint endpoint) : IWriteTarget
{
    private const string MasterName = "mymaster";

    private volatile IReadOnlyList<RedisEndpoint> _knownNodes = [endpoint];
    private List<ClusterMaster>? _masters;
    private List<string>? _lossMarks;

    /// <inheritdoc/>
    /// <remarks>Valid after <see cref="CheckConnection"/>.</remarks>
    public IReadOnlyList<IWriteTarget> Shards => (IReadOnlyList<IWriteTarget>?)_masters ?? [this];

    public bool HasSlots => _masters is not null;

    /// <summary>What showed the target's evictions before the first key was verified; null until then.</summary>
    /// <remarks>The importers of a cluster share it, because one can evict what another has verified.</remarks>
    public List<string>? LossMarks
    {
        get => Volatile.Read(ref _lossMarks);
        set => Interlocked.CompareExchange(ref _lossMarks, value, comparand: null);
    }

    /// <summary>Finds the shards. It reports a wrong address or password at once, which retries would hide.</summary>
    /// <exception cref="IOException">The target is unreachable or rejects the credentials.</exception>
    public void CheckConnection()
    {
        using var client = new RespClient(endpoint);
        var reply = client.Execute("PING");
        if (reply.Kind == ReplyKind.Error && reply.ToText().StartsWith("NOAUTH", StringComparison.Ordinal))
        {
            throw new IOException(
                $"{endpoint} requires a password. Pass it as {endpoint.Address.Scheme}://:PASSWORD@{endpoint}, "
                + "percent-encoded.");
        }

        _masters ??= ClusterMaster.FindAll(endpoint);
        foreach (var master in _masters ?? [])
        {
            try
            {
                master.ConnectToLeader().Dispose();
            }
            catch (IOException e)
            {
                throw new IOException(
                    $"{endpoint} sends its clients to {master}. Start that shard, or run the command where its address "
                    + $"works. {e.Message}",
                    e);
            }
        }
    }

    /// <summary>Asks the known nodes in turn for the leader, and connects to it.</summary>
    /// <remarks>If a node reports no leader, as a plain Redis server does, this connects to that node.</remarks>
    /// <exception cref="IOException">Every known node, or the leader that it reports, is unreachable.</exception>
    public RespClient ConnectToLeader()
    {
        IOException? lastError = null;
        foreach (var node in _knownNodes)
        {
            try
            {
                return new RespClient(FindLeader(node));
            }
            catch (IOException e)
            {
                lastError = e;
            }
        }

        throw lastError!;
    }

    public override string ToString() => endpoint.ToString();

    private RedisEndpoint FindLeader(RedisEndpoint node)
    {
        using var client = new RespClient(node);
        var sentinels = client.Execute("SENTINEL", "SENTINELS", MasterName).Items ?? [];
        _knownNodes = [.. _knownNodes.Union(sentinels.Select(ParseSentinel))];

        // The address that the leader advertises may not work from here, for example inside its own container.
        if (client.Execute("ROLE").Items is [var role, ..] && role.ToText() == "master")
        {
            return node;
        }

        // A plain Redis server replies to SENTINEL with an error, which has no items.
        return client.Execute("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MasterName).Items is [var host, var port]
            ? CreateEndpoint(host.ToText(), port.ToText())
            : node;
    }

    private RedisEndpoint ParseSentinel(Reply sentinel)
    {
        var fields = sentinel.Items!.Chunk(2).ToDictionary(pair => pair[0].ToText(), pair => pair[1].ToText());
        return CreateEndpoint(fields["ip"], fields["port"]);
    }

    private RedisEndpoint CreateEndpoint(string host, string port) =>
        endpoint.WithHost(host, int.Parse(port, CultureInfo.InvariantCulture));
}
