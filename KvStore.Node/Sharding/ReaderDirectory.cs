using KvStore.Client;
using KvStore.Node.Configuration;

namespace KvStore.Node.Sharding;

/// <summary>
/// The reader endpoints of all shards. Each shard names its own when it is polled, so neither <c>SHARDS</c> nor the
/// slot map has them. A shard that is down keeps its last address. Thread-safe.
/// </summary>
internal sealed class ReaderDirectory(ShardOptions options)
{
    private readonly ConcurrentDictionary<string, Uri?> _reported = [];

    /// <summary>Notes what a shard has answered to a poll.</summary>
    public void Update(string shard, ShardInfo info) =>
        _reported[shard] = info.Name == shard ? ShardOptions.TryParseRedisAddress(info.ReaderAddress) : null;

    /// <summary>Returns the reader endpoint to list for one of some shards; null if there is none.</summary>
    public Uri? Find(string shard, IEnumerable<ShardAddress> shards) =>
        FindConflict(shard, shards) is null ? GetAddress(shard) : null;

    /// <summary>Returns why a shard's reader endpoint must not be listed with some shards; null if it may.</summary>
    /// <remarks>Clients take two nodes with one address for one node.</remarks>
    public string? FindConflict(string shard, IEnumerable<ShardAddress> shards)
    {
        if (GetAddress(shard) is not { } address)
        {
            return null;
        }

        var rival = shards.FirstOrDefault(
            other => other.IsAt(address) || (other.Name != shard && GetAddress(other.Name) == address));
        return rival is null
            ? null
            : $"Clients are not told of the reader endpoint of {shard}, because {rival.Name} has {address.Authority} "
                + "too. Give each shard its own READER_ADDRESS.";
    }

    private Uri? GetAddress(string shard) =>
        (shard == options.Name ? options.ReaderAddress : null) ?? _reported.GetValueOrDefault(shard);
}
