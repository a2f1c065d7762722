namespace KvStore.Client;

/// <summary>The environment variables of a shard's leader on which all shards must agree.</summary>
/// <param name="Shard">The shard's name.</param>
/// <param name="Variables">By name, a phrase for each value.</param>
public sealed record ShardEnvironment(string Shard, IReadOnlyDictionary<string, string> Variables)
{
    /// <summary>Reads the variables of a shard.</summary>
    /// <param name="nodes">Sends the request, with the cluster secret.</param>
    /// <param name="url">The shard's leader or primary endpoint.</param>
    /// <param name="shard">What has answered there.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    /// <exception cref="NodeException">The shard does not answer.</exception>
    public static async Task<ShardEnvironment> ReadAsync(
        NodeClient nodes, Uri url, ShardInfo shard, CancellationToken cancellationToken)
    {
        var locations = await nodes.GetLocationsAsync(url, cancellationToken);
        var variables = shard.Settings.ToDictionary();
        variables["BACKUP_URL"] =
            locations.BackupUrl is { } folder ? $"'{folder[..^$"/{shard.Name}".Length]}'" : "unset";
        return new ShardEnvironment(shard.Name, variables);
    }

    /// <summary>Says how this shard differs from a cluster, and what to do; null if it does not.</summary>
    /// <remarks>The members themselves differ while a change is rolled out, so the value of any is accepted.</remarks>
    public string? FindMismatch(IReadOnlyCollection<ShardEnvironment> members)
    {
        var differences =
            from own in Variables
            let others = members.Where(member => member.Variables.ContainsKey(own.Key)).ToList()
            where others.Count > 0 && others.TrueForAll(other => other.Variables[own.Key] != own.Value)
            select $"{own.Key} is {own.Value} on {Shard}, but {others[0].Variables[own.Key]} on {others[0].Shard}.";
        return string.Join(' ', differences) is { Length: > 0 } text
            ? $"{text} Restart its nodes with the cluster's settings, and try again."
            : null;
    }
}
