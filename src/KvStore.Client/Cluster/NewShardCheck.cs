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
    /// <param name="shards">The members, and the shards to add.</param>
    /// <param name="leaving">The names of those that are neither to stay nor to be added.</param>
    /// <param name="cancellationToken">Cancels the requests.</param>
    /// <exception cref="NodeException">A shard does not answer.</exception>
    public async Task<string?> FindProblemAsync(
        List<ShardInfo> shards, IReadOnlyCollection<string> leaving, CancellationToken cancellationToken)
    {
        var members = shards.FindAll(shard => shard.Members.Contains(shard.Name));
        if (members is [])
        {
            return null; // The cluster is starting.
        }

        // A shard that was left behind by a restore, or declared lost, still takes itself for a member.
        var owners = members.FindAll(shard => shard.Slots.Any(range => range.Shard == shard.Name));
        var outdated = owners.Find(
            shard => owners.Exists(other => other.Problem is null && !other.Members.Contains(shard.Name)));
        if (outdated is not null)
        {
            return $"{outdated.Name} has old data of this cluster. To add it, move its data directories away, and "
                + $"start it empty. {outdated.Problem}".TrimEnd();
        }

        var names = members.SelectMany(member => member.Members).Concat(leaving);
        foreach (var added in shards.ExceptBy(names, shard => shard.Name))
        {
            if (added is { MapId: null, Keys: > 0 })
            {
                return $"{added.Name} has keys. A new shard needs empty data directories.";
            }

            var expected = await Task.WhenAll(members.Select(member => GetSettingsAsync(member, cancellationToken)));
            var differences = Compare(await GetSettingsAsync(added, cancellationToken), expected).ToList();
            if (differences is not [])
            {
                return $"{added.Name} cannot be added. {string.Join(' ', differences)} "
                    + "Restart its nodes with the cluster's settings, and try again.";
            }
        }

        return null;
    }

    // The members themselves differ while a change is rolled out, so the value of any is accepted.
    private static IEnumerable<string> Compare(List<Setting> added, List<Setting>[] members) =>
        from own in added
        join other in members.SelectMany(settings => settings) on own.Name equals other.Name into others
        where others.Any() && others.All(other => other.Value != own.Value)
        select $"{own.Name} is {own.Value} on {own.Shard}, but {others.First().Value} on {others.First().Shard}.";

    private async Task<List<Setting>> GetSettingsAsync(ShardInfo shard, CancellationToken cancellationToken)
    {
        var locations = await nodes.GetLocationsAsync(urls[shard.Name], cancellationToken);
        var backupUrl = locations.BackupUrl is { } folder ? $"'{folder[..^$"/{shard.Name}".Length]}'" : "unset";
        var others = shard.Settings?.Select(setting => new Setting(shard.Name, setting.Key, setting.Value));
        return [new(shard.Name, "BACKUP_URL", backupUrl), .. others ?? []];
    }

    private sealed record Setting(string Shard, string Name, string Value);
}
