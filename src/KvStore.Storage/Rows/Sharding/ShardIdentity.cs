namespace KvStore.Storage;

/// <summary>
/// Tells the generations of a cluster and the incarnations of a shard apart. These are pure functions of slot maps. See
/// "Lost and restored shards" in KvStore.Node/Sharding/README.md.
/// </summary>
public static class ShardIdentity
{
    /// <summary>Returns what a stored map means to a replication group, which may have got it by a restore.</summary>
    /// <remarks>Nothing that an earlier incarnation has confirmed or agreed to holds for this one.</remarks>
    public static SlotMap AsStoredBy(this SlotMap map, string clusterId) => map.ClusterId == clusterId
        ? map
        : (map with { ConfirmedBy = "", PendingFor = clusterId, IsReplaced = false, AcceptedLoss = null })
            .InterruptMove($"{map.Self} has been restored.");

    /// <summary>Returns whether a map is of another's generation, or of one that was restored from that.</summary>
    public static bool DescendsFrom(this SlotMap map, SlotMap other) =>
        map.Generations.Take(other.Generations.Count).SequenceEqual(other.Generations);

    /// <summary>Returns whether the epochs and incarnations of two maps can be compared.</summary>
    public static bool HasGenerationOf(this SlotMap map, SlotMap other) =>
        map.Generations.SequenceEqual(other.Generations);

    /// <summary>Returns whether a map proves that the shard with another, confirmed map has been replaced.</summary>
    public static bool Supersedes(this SlotMap map, SlotMap other) => map.HasGenerationOf(other)
        ? map.CompareIncarnation(other, other.Self) > 0 && map.FindMember(other.Self)!.ClusterId != other.ClusterId
        : map.DescendsFrom(other);

    /// <summary>Returns whether two shards serve, and each takes the other for the current one of its name.</summary>
    public static bool IsPeerOf(this SlotMap own, SlotMap other) => own.GetRelation(other) == ShardRelation.Current
        && !own.IsReplaced
        && own.CompareIncarnation(other, own.Self) == 0
        && own.CompareIncarnation(other, other.Self) == 0;

    /// <summary>Returns whether two maps have the same members, in the same incarnations.</summary>
    public static bool HasMembersOf(this SlotMap map, SlotMap other) =>
        map.MemberNames.SequenceEqual(other.MemberNames)
        && map.MemberNames.All(name => map.CompareIncarnation(other, name) == 0);

    /// <summary>Compares this shard's map with that of another shard.</summary>
    public static ShardRelation GetRelation(this SlotMap own, SlotMap other)
    {
        if (own.Id != other.Id || !own.IsConfirmed || !other.IsConfirmed)
        {
            return ShardRelation.Unknown;
        }

        if (other.IsReplaced || (own.Supersedes(other) && !other.Supersedes(own)))
        {
            return ShardRelation.OtherIsReplaced;
        }

        if (other.Supersedes(own))
        {
            return own.Supersedes(other) ? ShardRelation.Diverged : ShardRelation.SelfIsReplaced;
        }

        // All members know of a shard before it gets slots. A restore before format 7 has left no other trace.
        var isForgotten = other.FindMember(own.Self) is null && own.HasSlots(own.Self);
        return own.HasGenerationOf(other) && !isForgotten ? ShardRelation.Current : ShardRelation.Diverged;
    }

    /// <summary>Returns a map with what follows from the map that has answered at a member's address.</summary>
    /// <remarks>
    /// The operator chooses a successor by putting it at that address. A map that comes unasked can be that of a
    /// restored copy in a test environment, and may be passed here only if it <see cref="IsPeerOf"/> this shard.
    /// </remarks>
    public static SlotMap Learn(this SlotMap own, SlotMap other)
    {
        if (own is not { IsConfirmed: true, IsReplaced: false }
            || own.Id != other.Id
            || own.Self == other.Self
            || !own.MemberNames.Contains(other.Self))
        {
            return own;
        }

        return own.GetRelation(other) switch
        {
            ShardRelation.Current => own.WithHintsOf(other).WithSuccessors(other.Members),
            ShardRelation.SelfIsReplaced => own with { IsReplaced = true },
            ShardRelation.Unknown when other.OwnIncarnation is { } successor => own.WithSuccessors(successor),
            _ => own,
        };
    }

    /// <summary>Returns a map in which a member is lost. Its slots have no owner until others take them.</summary>
    public static SlotMap WithLost(this SlotMap map, string shard) => map.FindMember(shard) is { IsLost: false } member
        ? map.WithSuccessors(member.CreateSuccessor(clusterId: "", member.Address))
        : map;

    private static int? CompareIncarnation(this SlotMap map, SlotMap other, string shard) =>
        other.FindMember(shard) is { } record ? map.FindMember(shard)?.CompareIncarnation(record) : null;

    // A move is between two incarnations. A successor has neither the log nor the promises of its predecessor.
    private static SlotMap WithSuccessors(this SlotMap map, params IEnumerable<ShardMember> members)
    {
        var merged = map.WithMembers(members);
        return map.Move is { } move && merged.CompareIncarnation(map, move.Partner) > 0
            ? merged.InterruptMove($"{move.Partner} has joined, been replaced or been lost since the move began.")
            : merged;
    }

    // An unfinished copy is of no use, because its collections can lack elements.
    private static SlotMap InterruptMove(this SlotMap map, string reason) => map.Move switch
    {
        { Phase: MovePhase.Exporting } => map with { Move = null, CancelReason = reason },
        { Phase: MovePhase.HandedOver } move => map with { Move = move with { IsInterrupted = true } },
        { IsImport: true, SourceIndex: > 0 } move =>
            map with { Move = move with { Phase = MovePhase.TakingOver, IsInterrupted = true } },
        { IsImport: true } move => map with { Move = move with { Phase = MovePhase.Deleting } },
        _ => map,
    };
}
