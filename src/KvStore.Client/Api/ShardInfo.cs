namespace KvStore.Client;

/// <summary>The response to <c>GET /admin/shard</c>: what a shard's leader has committed, and its load.</summary>
/// <param name="Name">The leader's <c>SHARD</c>.</param>
/// <param name="ClusterId">The ID of the shard's replication group, as in <see cref="NodeInfo"/>.</param>
/// <param name="MapId">The ID that all shards of a cluster share; null until this one has its slots.</param>
/// <param name="Slots">The owners of all slots, in order. Without a map, those that <c>SHARDS</c> names.</param>
/// <param name="Peers">By name, the <paramref name="ClusterId"/> that answers at each shard's address.</param>
/// <param name="Leader">The ID of the node that answers.</param>
/// <param name="LeaderUrl">Where the shard's other nodes reach that one.</param>
/// <param name="Keys">The number of keys in all databases.</param>
/// <param name="CommandsPerSecond">The leader's recent rate of Redis commands.</param>
/// <param name="Problem">Why the shard serves no keys, and what to change; null if it serves them.</param>
/// <param name="UnhealthyFollowers">The IDs of the followers that are down, behind or in trouble.</param>
public sealed record ShardInfo(
    string Name,
    string? ClusterId,
    string? MapId,
    IReadOnlyList<SlotRangeInfo> Slots,
    IReadOnlyDictionary<string, string?> Peers,
    string Leader,
    Uri LeaderUrl,
    long Keys,
    long CommandsPerSecond,
    string? Problem,
    IReadOnlyList<string> UnhealthyFollowers)
{
    /// <summary>The shard's own entry in its <c>SHARDS</c>.</summary>
    public string Address { get; init; } = "";

    /// <summary>The leader's <c>READER_ADDRESS</c>, as <c>host:port</c>; null if it has none.</summary>
    public string? ReaderAddress { get; init; }

    /// <summary>Whether <c>kvstore shard convert</c> has let this cluster become the first shard.</summary>
    public bool IsConverted { get; init; }

    /// <summary>Whether the shard has learned of its successor, and so will never serve again.</summary>
    public bool IsReplaced { get; init; }

    /// <summary>
    /// By name, a phrase for the value of each of the leader's environment variables on which all shards must agree.
    /// </summary>
    public IReadOnlyDictionary<string, string> Settings { get; init; } = new Dictionary<string, string>();

    /// <summary>The names of the cluster's shards, with or without slots; none until this one has joined.</summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>The size of the keys in all databases, before compression.</summary>
    public long Bytes { get; init; }

    /// <summary>The move in which the shard takes part; null if there is none.</summary>
    public MoveInfo? Move { get; init; }

    /// <summary>Why the last move from this shard was canceled; null if it was not.</summary>
    public string? CancelReason { get; init; }

    /// <summary>The slot map in the form in which shards exchange it; null if there is none.</summary>
    public byte[]? MapBase64 { get; init; }
}

/// <summary>Slots that go from one shard to another, as one of the two sees them.</summary>
/// <param name="Id">Identifies the move on both.</param>
/// <param name="Source">The name of the shard that gives the slots up.</param>
/// <param name="Target">The name of the shard that gets them.</param>
/// <param name="Slots">Ranges such as <c>0-5460</c>, separated by spaces.</param>
/// <param name="Phase"><see cref="Copying"/>, <see cref="HandingOver"/> or <see cref="Deleting"/>.</param>
/// <param name="Progress">On the source, how much of the copy is done, from 0 to 1.</param>
/// <param name="Problem">What the move is waiting for; null if nothing.</param>
public sealed record MoveInfo(
    string Id, string Source, string Target, string Slots, string Phase, double Progress, string? Problem)
{
    /// <summary>The source serves the slots, and the move can be canceled.</summary>
    public const string Copying = "copying";

    /// <summary>The target is about to serve the slots, or has just begun to.</summary>
    public const string HandingOver = "handing over";

    /// <summary>The shard deletes the keys that it does not own.</summary>
    public const string Deleting = "deleting";

    /// <summary>Why the move needs an operator's attention, and what to do; null if it needs none.</summary>
    public string? Stall { get; init; }

    /// <summary>Describes the move in a sentence or two.</summary>
    public override string ToString() => Target is ""
        ? $"{Source} deletes its outdated keys of the slots {Slots}."
        : ($"Slots {Slots} from {Source} to {Target}: {Phase}"
            + $"{(Phase == Copying ? $", {100 * Progress:0} %" : "")}. {Problem}").TrimEnd();
}

/// <summary>Consecutive hash slots.</summary>
/// <param name="First">The first, from 0.</param>
/// <param name="Last">The last, inclusive; at most 16,383.</param>
/// <param name="Shard">The name of their owner.</param>
/// <param name="Epoch">Orders the claims to a slot: that with the higher epoch is the later one.</param>
public sealed record SlotRangeInfo(int First, int Last, string Shard, long Epoch);

/// <summary>The response to <c>GET /shards</c>: all shards, as one node has last seen them.</summary>
/// <param name="Self">The name of that node's shard.</param>
/// <param name="Shards">In the order of <c>SHARDS</c>.</param>
/// <param name="KeySlot">The hash slot of the key that the request has named; null if it has named none.</param>
/// <param name="KeyShard">The name of the shard that owns that slot; null without a key or a slot map.</param>
public sealed record ShardsInfo(string Self, IReadOnlyList<ShardSummary> Shards, int? KeySlot, string? KeyShard)
{
    /// <summary>Returns the moves that are under way, as their sources see them.</summary>
    public IEnumerable<MoveInfo> GetMoves() =>
        Shards.Where(shard => shard.Move?.Source == shard.Name).Select(shard => shard.Move!);

    /// <summary>Returns a shard other than <see cref="Self"/>; null for that, and for a name that is unknown.</summary>
    public ShardSummary? FindOther(string? name) =>
        name == Self ? null : Shards.FirstOrDefault(shard => shard.Name == name);
}

/// <summary>One shard of a <see cref="ShardsInfo"/>.</summary>
/// <param name="Name">Its name in <c>SHARDS</c>.</param>
/// <param name="RedisAddress">Its primary endpoint for Redis clients, as <c>host:port</c>.</param>
/// <param name="Url">Its primary endpoint for HTTP clients.</param>
/// <param name="PeerUrl">The same endpoint, as the other shards reach it.</param>
/// <param name="Slots">Its slots, such as <c>0-5460</c>, separated by spaces.</param>
/// <param name="Leader">Its leader's ID. This and the next three are null if it does not answer.</param>
/// <param name="LeaderUrl">Where its other nodes reach that leader.</param>
/// <param name="Keys">The number of keys in all its databases.</param>
/// <param name="CommandsPerSecond">Its leader's recent rate of Redis commands.</param>
/// <param name="Problem">Why it serves no keys, and what to change; null if it serves them.</param>
/// <param name="UnhealthyFollowers">The IDs of the followers that are down, behind or in trouble.</param>
/// <param name="Move">The move in which it takes part; null if there is none.</param>
public sealed record ShardSummary(
    string Name,
    string RedisAddress,
    Uri Url,
    Uri PeerUrl,
    string Slots,
    string? Leader,
    Uri? LeaderUrl,
    long? Keys,
    long? CommandsPerSecond,
    string? Problem,
    IReadOnlyList<string> UnhealthyFollowers,
    MoveInfo? Move = null);
