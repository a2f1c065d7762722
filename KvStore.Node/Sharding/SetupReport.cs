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

    /// <summary>Whether this shard has been replaced, or may have been.</summary>
    public bool IsDisputed { get; init; }

    /// <summary>Checks the answers.</summary>
    /// <param name="clusterId">The ID of this shard's replication group.</param>
    /// <param name="map">This shard's map; null if it has none.</param>
    /// <param name="polls">One for each shard that has an address.</param>
    /// <param name="caller">The map of a shard without an address here that expects this one as a member.</param>
    public static SetupReport Create(
        ShardOptions options, string? clusterId, SlotMap? map, IReadOnlyList<ShardPoll> polls, SlotMap? caller)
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
            var newMap = problem is null ? FindMap(options, clusterId, polls, caller, out problem) : null;
            return new SetupReport(problem, faults, newMap) { PrecedesMap = true };
        }

        // If most shards belong to another cluster, it is this shard that is in the wrong place.
        var foreignCount = polls.Count(poll => poll.Address.Name != options.Name && IsForeign(poll, map));
        if (2 * foreignCount > polls.Count)
        {
            return new SetupReport(
                $"{options.Name} has the data of another cluster than the other shards. Correct SHARDS or DATA_DIR. "
                + "If the others have lost their data, keep this shard's, and restore theirs with --cluster.",
                faults);
        }

        var dispute = FindDispute(map, polls, caller);
        return new SetupReport(dispute ?? faults.GetValueOrDefault(options.Name), faults)
        {
            IsDisputed = dispute is not null,
        };
    }

    /// <summary>Returns what a replaced shard tells its clients and its operator.</summary>
    public static string DescribeReplaced(string shard) =>
        $"This {shard} has been replaced, by a restore or by kvstore shard recover, and will not serve again. Use the "
        + "other shards' addresses, and stop these nodes. Their keys are kept: "
        + "see docs/how-to/recover.md#a-lost-shard.";

    /// <summary>Converts ranges to their form in the HTTP API.</summary>
    public static List<SlotRangeInfo> Describe(IEnumerable<SlotRange> ranges) =>
        [.. ranges.Select(range => new SlotRangeInfo(range.First, range.Last, range.Shard, range.Epoch))];

    private static string? FindDispute(SlotMap map, IReadOnlyList<ShardPoll> polls, SlotMap? caller)
    {
        if (map.IsReplaced || polls.Any(poll => poll.Relation == ShardRelation.SelfIsReplaced))
        {
            return DescribeReplaced(map.Self);
        }

        if (polls.FirstOrDefault(poll => poll.Relation == ShardRelation.Diverged) is { } diverged)
        {
            return $"{map.Self} and {diverged.Address.Name} come from different restores. Stop the one that is "
                + "outdated, keep its directories, and start the current one in its place, or else empty nodes.";
        }

        return caller is { IsConfirmed: true } && caller.Id != map.Id
            ? $"{caller.Self} of another cluster expects its {map.Self} here. If these nodes have lost their data, "
                + "move their directories away, and restore the old --cluster from kvstore backup list. Otherwise "
                + $"stop {caller.Self}, or correct its SHARDS."
            : null;
    }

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
            _ when poll.Relation == ShardRelation.OtherIsReplaced =>
                $"{subject} leads to nodes that have been replaced. Stop them, and put their successors in SHARDS.",
            var info when expectedClusterId is not null && info.ClusterId != expectedClusterId =>
                $"{subject} leads to other nodes with that name. Correct SHARDS, or SHARD on these nodes.",
            _ => null,
        };
    }

    private static SlotMap? FindMap(
        ShardOptions options, string? clusterId, IReadOnlyList<ShardPoll> polls, SlotMap? caller, out string? problem)
    {
        var polled = polls.Select(poll => poll.Map).OfType<SlotMap>()
            .MaxBy(map => (!map.IsReplaced, map.Shards.Contains(options.Name)));
        var source = polled ?? caller;
        var silent = polls.FirstOrDefault(
            poll => poll.Error is not null && (source is null || poll.Address.Name == options.Name));
        problem = silent is not null
            ? $"{options.Name} has no slots yet, and waits for {silent.Address.Name}. {silent.Error}"
            : polled is not null ? FindCopyError(options, clusterId, polls, polled)
            : caller is null ? FindCreationError(options, polls)
            : null;
        if (problem is not null)
        {
            return null;
        }

        if (source is not null)
        {
            return new SlotMap(source.Id, options.Name, source.Ranges)
            {
                Members = source.Members,
                Generations = source.Generations,
                IsCopy = true,
            };
        }

        var members = polls.Select(
            poll => new ShardMember(poll.Address.Name, poll.Address.Entry) { ClusterId = poll.Info!.ClusterId ?? "" });
        return options.InitialSlots[0].Shard == options.Name && clusterId is not null
            ? new SlotMap(clusterId, options.Name, options.InitialSlots) { ConfirmedBy = clusterId }
                .WithMembers(members)
            : null;
    }

    private static string? FindCreationError(ShardOptions options, IReadOnlyList<ShardPoll> polls)
    {
        // A converted cluster has such settings, and may since have got shards that they do not name.
        if (options is { Shards.Count: 1, HasExplicitSlots: false } && polls[0].Info is { Keys: 0, IsConverted: false })
        {
            return $"{options.Name} is empty, and SHARDS names no other shard. If it has lost its data, list all "
                + "shards in SHARDS. To start a new cluster with one shard, add the slots 0-16383 to its entry, "
                + "and delete them again once it serves.";
        }

        var other = polls.FirstOrDefault(poll => !poll.Info!.Slots.SequenceEqual(Describe(options.InitialSlots)));
        return other is null
            ? null
            : $"{options.Name} and {other.Address.Name} divide the slots differently. Give all nodes the same SHARDS.";
    }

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
            : $"{source.Self} does not find these nodes at its address for {options.Name}. If that lasts, correct "
                + $"SHARDS here. If they are to replace a lost {options.Name}, put their address in SHARDS on the "
                + "other shards.";
    }
}
