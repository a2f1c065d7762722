namespace KvStore.Storage;

/// <summary>Finds the owner of each slot after shards have been created, restored, replaced or lost.</summary>
/// <remarks>
/// A shard has a <i>claim</i> to a slot if it has its keys. The strength of a claim depends only on its shard's map, so
/// the result stays the same while the shards act on it in any order: a winner's claim becomes stronger, and a loser's
/// disappears.
/// </remarks>
public sealed class SlotClaims
{
    private readonly List<SlotMap> _maps;
    private readonly List<SlotRange> _parts; // Within each, all claims are the same.
    private readonly Dictionary<int, Claim?> _winners; // By the first slot of a part.

    /// <summary>Compares the claims.</summary>
    /// <param name="maps">The maps of all members at one moment, as they send them to each other.</param>
    public SlotClaims(IEnumerable<SlotMap> maps)
    {
        _maps = [.. maps.OrderBy(map => map.Self, StringComparer.Ordinal)];
        var ranges = _maps.SelectMany(
            map => map.Ranges.Concat(map.Move?.Slots.Ranges ?? []).Concat(map.AcceptedLoss?.Ranges ?? []));
        int[] bounds = [.. SlotRange.GetBounds(ranges), HashSlot.Count];
        _parts = [.. bounds.Zip(bounds.Skip(1), (first, next) => new SlotRange(first, next - 1, Shard: ""))];
        _winners = _parts.ToDictionary(
            part => part.First,
            part => _maps.Select(map => FindClaim(map, part.First)).MaxBy(claim => claim?.Strength));
    }

    // From the weakest to the strongest. Within one epoch, the three in the middle have ever later data.
    private enum Kind
    {
        AcceptedLoss,
        HandedOver,
        Copied,
        Restored,
        Serving,
    }

    /// <summary>The slots whose keys no shard has, and whose loss the operator has yet to accept.</summary>
    public SlotSet Unclaimed => field ??= Select(slot => _winners[slot] is null);

    /// <summary>Returns a map that has the slots that its shard wins, and the deletion of its other keys.</summary>
    /// <param name="own">One of the maps, with an interrupted move or none. No slot may be unclaimed.</param>
    public SlotMap Settle(SlotMap own)
    {
        // A new epoch corrects every hint. The first shards of a cluster have none to correct.
        var epoch = own.HasInitialSlots && own.AcceptedLoss is null
            ? 1
            : 1 + _maps.SelectMany(map => map.Ranges).Max(range => range.Epoch);
        var won = new SlotRange(0, 0, own.Self, epoch);
        var settled = own.Assign(_parts, slot => _winners[slot]! switch
        {
            { Kind: not Kind.Serving } claim when claim.Owner.Shard == own.Self => won,
            var claim => own.IsConfirmed ? own.Find(slot) : claim.Owner,
        });
        var outdated = Select(slot => !settled.Owns(slot)
            && (own.Move?.Slots.Contains(slot) == true || (own.Owns(slot) && !own.IsCopy)));
        var deletion = new SlotMove("", own.Self, Target: "", outdated, Epoch: 0, MovePhase.Deleting);
        return settled with { Move = outdated.Count > 0 ? deletion : null, AcceptedLoss = null };
    }

    private SlotSet Select(Func<int, bool> condition) => new(_parts.Where(part => condition(part.First)));

    private Claim? FindClaim(SlotMap map, int slot)
    {
        var epoch = map.Find(slot).Epoch;
        if (map.Owns(slot) && (!map.IsCopy || map.HasInitialSlots))
        {
            return Create(map.IsConfirmed ? Kind.Serving : Kind.Restored, map.Self, epoch);
        }

        if (map.Move is { } move && move.Slots.Contains(slot))
        {
            // The move will be interrupted when this shard learns of its partner's successor.
            var partner = _maps.Find(other => other.Self == move.Partner);
            var isInterrupted = move.IsInterrupted || partner is { IsConfirmed: false };
            switch (move)
            {
                case { Phase: MovePhase.HandedOver } when isInterrupted:
                    return Create(Kind.HandedOver, map.Self, move.Epoch);
                case { Phase: MovePhase.HandedOver } when partner is null || partner.Find(slot).Epoch < move.Epoch:
                    return Create(Kind.Serving, move.Target, move.Epoch);
                case { IsImport: true, SourceIndex: > 0 } when isInterrupted:
                    return Create(Kind.Copied, map.Self, epoch);
            }
        }

        return map.AcceptedLoss?.Contains(slot) == true ? Create(Kind.AcceptedLoss, map.Self, epoch: 0) : null;

        Claim Create(Kind kind, string shard, long epoch) => new(kind, new(0, 0, shard, epoch), map.Generations.Count);
    }

    private sealed record Claim(Kind Kind, SlotRange Owner, int Generation)
    {
        public (bool IsServing, bool HasKeys, int Generation, long Epoch, Kind Kind) Strength =>
            (Kind == Kind.Serving, Kind != Kind.AcceptedLoss, Generation, Owner.Epoch, Kind);
    }
}
