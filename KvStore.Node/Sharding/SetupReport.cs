using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>What a node concludes from the answers of all shards, including its own.</summary>
/// <remarks>
/// No slot may get two owners. The owner of slot 0 creates the slot map once every shard has answered at its address
/// with the same slots. The others copy a committed map, each only if its address leads to it, both in its own
/// settings and in those of a shard that has the map.
/// </remarks>
/// <param name="Problem">Why this shard must serve no keys, and what to change; null if it may.</param>
/// <param name="Faults">By name, why clients must not be sent to a shard's address.</param>
/// <param name="NewMap">The map that this shard is to store now; null if it has one, or has to wait.</param>
internal sealed record SetupReport(string? Problem, IReadOnlyDictionary<string, string> Faults, SlotMap? NewMap = null)
{
    /// <summary>The report of a node that has asked no shard, and so trusts its settings.</summary>
    public static SetupReport Unchecked { get; } = new(Problem: null, new Dictionary<string, string>());

    /// <summary>Whether this shard had no map at the time. The report then lapses when it gets one.</summary>
    public bool PrecedesMap { get; private init; }

    /// <summary>Checks the answers.</summary>
    /// <param name="clusterId">The ID of this shard's replication group.</param>
    /// <param name="map">This shard's map; null if it has none.</param>
    /// <param name="polls">One for each shard that has an address.</param>
    public static SetupReport Create(
        ShardOptions options, string? clusterId, SlotMap? map, IReadOnlyList<ShardPoll> polls)
    {
        var faults = new Dictionary<string, string>();
        foreach (var poll in polls)
        {
            if (FindFault(poll, poll.Address.Name == options.Name ? clusterId : null, map) is { } fault)
            {
                faults.Add(poll.Address.Name, fault);
            }
        }

        if (map is null)
        {
            var problem = faults.Values.FirstOrDefault();
            var newMap = problem is null ? FindMap(options, clusterId, polls, out problem) : null;
            return new SetupReport(problem, faults, newMap) { PrecedesMap = true };
        }

        // If most shards belong to another cluster, it is this shard that is in the wrong place.
        var foreignCount = polls.Count(poll => poll.Address.Name != options.Name && IsForeign(poll, map));
        return new SetupReport(
            2 * foreignCount > polls.Count
                ? $"{options.Name} has the data of another cluster than the other shards. Correct SHARDS or DATA_DIR."
                : faults.GetValueOrDefault(options.Name),
            faults);
    }

    /// <summary>Converts ranges to their form in the HTTP API.</summary>
    public static List<SlotRangeInfo> Describe(IEnumerable<SlotRange> ranges) =>
        [.. ranges.Select(range => new SlotRangeInfo(range.First, range.Last, range.Shard, range.Epoch))];

    private static bool IsForeign(ShardPoll poll, SlotMap? map) =>
        map is not null && poll.Info?.MapId is { } mapId && mapId != map.Id;

    private static string? FindFault(ShardPoll poll, string? expectedClusterId, SlotMap? map)
    {
        var subject = $"The address of {poll.Address.Name}, {poll.Address.PeerUrl},";
        return poll.Info switch
        {
            // A shard that serves must not stop for a wrong route in front of its own HTTP port.
            null when poll.IsUnsharded && (map is null || expectedClusterId is null) =>
                $"{subject} leads to a cluster without shards. Set SHARD and SHARDS there.",
            null => null,
            var info when info.Name != poll.Address.Name => $"{subject} leads to {info.Name}. Correct SHARDS or SHARD.",
            _ when IsForeign(poll, map) => $"{subject} leads to a shard of another cluster. Correct SHARDS.",
            var info when expectedClusterId is not null && info.ClusterId != expectedClusterId =>
                $"{subject} leads to other nodes with that name. Correct SHARDS, or SHARD on these nodes.",
            _ => null,
        };
    }

    private static SlotMap? FindMap(
        ShardOptions options, string? clusterId, IReadOnlyList<ShardPoll> polls, out string? problem)
    {
        var source = polls.Select(poll => poll.Map).OfType<SlotMap>().MaxBy(map => map.Shards.Contains(options.Name));
        var silent = polls.FirstOrDefault(
            poll => poll.Error is not null && (source is null || poll.Address.Name == options.Name));
        problem = silent is not null
            ? $"{options.Name} has no slots yet, and waits for {silent.Address.Name}. {silent.Error}"
            : source is not null ? FindCopyError(options, clusterId, polls, source)
            : FindDisagreement(options, polls);
        if (problem is not null)
        {
            return null;
        }

        if (source is not null)
        {
            return new SlotMap(source.Id, options.Name, source.Ranges) { Members = source.Members, IsCopy = true };
        }

        return options.InitialSlots[0].Shard == options.Name
            ? new SlotMap($"{Guid.NewGuid():N}", options.Name, options.InitialSlots) { ConfirmedBy = clusterId ?? "" }
                .WithMembers(options.Shards.Select(shard => new ShardMember(shard.Name, shard.Entry)))
            : null;
    }

    private static string? FindDisagreement(ShardOptions options, IReadOnlyList<ShardPoll> polls) =>
        polls.FirstOrDefault(poll => !poll.Info!.Slots.SequenceEqual(Describe(options.InitialSlots))) is { } other
            ? $"{options.Name} and {other.Address.Name} divide the slots differently. Give all nodes the same SHARDS."
            : null;

    private static string? FindCopyError(
        ShardOptions options, string? clusterId, IReadOnlyList<ShardPoll> polls, SlotMap source)
    {
        if (polls.FirstOrDefault(poll => poll.Info?.MapId is { } id && id != source.Id) is { } other)
        {
            return $"{source.Self} and {other.Address.Name} belong to different clusters. Correct SHARDS.";
        }

        if (!source.Shards.Contains(options.Name))
        {
            return $"The slots already belong to {string.Join(", ", source.Shards)}. To give {options.Name} a share, "
                + $"run kvstore shard add {options.Find(options.Name)!.Url}.";
        }

        var isExpected = polls.Any(
            poll => poll.Info is { MapId: not null } info && info.Peers.GetValueOrDefault(options.Name) == clusterId);
        return isExpected && clusterId is not null
            ? null
            : $"{source.Self} does not find these nodes at its address for {options.Name}. If that lasts, it belongs "
                + "to another cluster: correct SHARDS.";
    }
}
