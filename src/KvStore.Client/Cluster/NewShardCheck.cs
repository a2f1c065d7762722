namespace KvStore.Client;

/// <summary>
/// Finds why shards must not be added. Joining replaces what a shard has stored, but not its environment: one without
/// backups, for example, would make the backups of the whole cluster incomplete.
/// </summary>
/// <param name="nodes">Sends the requests, with the cluster secret.</param>
/// <param name="urls">The primary endpoint of each shard, by its name.</param>
internal sealed class NewShardCheck(NodeClient nodes, IReadOnlyDictionary<string, Uri> urls)
{
    /// <summary>Returns what is wrong with the first unsuitable shard, and what to do; null if all can join.</summary>
    /// <param name="shards">The members, and then the shards to add.</param>
    /// <param name="leaving">The names of those that are neither to stay nor to be added.</param>
    /// <param name="cancellationToken">Cancels the requests.</param>
    /// <exception cref="NodeException">A shard does not answer, or the members are not known yet.</exception>
    public async Task<string?> FindProblemAsync(
        List<ShardInfo> shards, IReadOnlyCollection<string> leaving, CancellationToken cancellationToken)
    {
        // A shard that was left behind by a restore, or removed while it was down, still takes itself for a member.
        // So only the cluster's own list counts.
        if (shards.Find(shard => !shard.IsReplaced && shard.Members.Contains(shard.Name)) is not { } cluster)
        {
            return null; // The cluster is starting.
        }

        var members = shards.FindAll(shard => cluster.Members.Contains(shard.Name));
        var others = shards.Except(members).ToList();
        if (others is not [] && cluster.Problem is not null)
        {
            throw new NodeException(cluster.Problem); // A restored list lacks the shards that were added later.
        }

        var outdated = others.Find(shard => HasSlots(shard, shard.Name))
            ?? shards.Find(shard => shard.IsReplaced && !HasSlots(cluster, shard.Name));
        if (outdated is not null)
        {
            const string Advice = "To add it, move its data directories away";
            var hasAdvice = outdated.Problem?.Contains(Advice, StringComparison.Ordinal) == true;
            var details = hasAdvice ? outdated.Problem : $"{Advice}, and start it empty. {outdated.Problem}";
            return $"{outdated.Name} has old data of this cluster. {details}".TrimEnd();
        }

        foreach (var added in others.ExceptBy(leaving, shard => shard.Name))
        {
            if (added is { MapId: null, Keys: > 0 })
            {
                return $"{added.Name} has keys. A new shard needs empty data directories.";
            }

            var expected = await Task.WhenAll(members.Select(ReadAsync));
            if ((await ReadAsync(added)).FindMismatch(expected) is { } mismatch)
            {
                return $"{added.Name} cannot be added. {mismatch}";
            }
        }

        return null;

        Task<ShardEnvironment> ReadAsync(ShardInfo shard) =>
            ShardEnvironment.ReadAsync(nodes, urls[shard.Name], shard, cancellationToken);
    }

    private static bool HasSlots(ShardInfo source, string shard) =>
        source.MapId is not null && source.Slots.Any(range => range.Shard == shard);
}
