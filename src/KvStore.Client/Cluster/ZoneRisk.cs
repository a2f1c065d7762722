namespace KvStore.Client;

/// <summary>What the loss of all members in one zone would mean. Quorums take no account of zones.</summary>
/// <param name="Name">The zone.</param>
/// <param name="Nodes">The IDs of its members.</param>
/// <param name="LossStopsWrites">Whether too few voters would remain to elect a leader or to confirm a write.</param>
/// <param name="LossLosesWrites">Whether all copies of an acknowledged write can be in the zone.</param>
public sealed record ZoneRisk(string Name, IReadOnlyList<string> Nodes, bool LossStopsWrites, bool LossLosesWrites)
{
    /// <summary>Assesses each zone, in the order of their names. Members without one are assumed to survive.</summary>
    /// <param name="members">All members.</param>
    /// <param name="writeQuorum">How many followers acknowledge a write.</param>
    public static IReadOnlyList<ZoneRisk> Assess(IReadOnlyList<MemberInfo> members, int writeQuorum)
    {
        // See "Quorums" in docs/replication.md. A write is on the leader, and on W or S followers.
        var voterCount = members.Count(member => member.IsVoting);
        var majority = (voterCount / 2) + 1;
        var copyCount = 1 + Math.Max(writeQuorum, voterCount - majority);
        return
        [
            .. members
                .Where(member => member.Zone is not null)
                .GroupBy(member => member.Zone!)
                .OrderBy(zone => zone.Key, StringComparer.Ordinal)
                .Select(zone => (Zone: zone, VoterCount: zone.Count(member => member.IsVoting)))
                .Select(lost => new ZoneRisk(
                    lost.Zone.Key,
                    [.. lost.Zone.Select(member => member.Id)],
                    LossStopsWrites: voterCount - lost.VoterCount < Math.Max(majority, copyCount),
                    LossLosesWrites: lost.VoterCount >= copyCount)),
        ];
    }

    /// <summary>Returns a sentence for each zone whose loss would do harm, or one that says that none would.</summary>
    /// <param name="zones">The result of <see cref="Assess"/>.</param>
    /// <param name="members">The members that it was given.</param>
    public static IReadOnlyList<string> Describe(IReadOnlyList<ZoneRisk> zones, IEnumerable<MemberInfo> members)
    {
        var sentences = zones
            .Where(zone => zone.LossStopsWrites)
            .Select(zone => zone.LossLosesWrites
                ? $"Losing zone {zone.Name} would stop writes, and could lose acknowledged ones."
                : $"Losing zone {zone.Name} would stop writes, but lose no data.")
            .ToList();
        var unplaced = members.Where(member => member is { IsVoting: true, Zone: null }).Select(member => member.Id);
        if (unplaced.Any())
        {
            sentences.Add($"Set ZONE on {string.Join(", ", unplaced)} too, or the risks cannot be judged.");
        }

        return zones is [] ? []
            : sentences is [] ? ["Losing any one zone would neither stop writes nor lose data."]
            : sentences;
    }
}
