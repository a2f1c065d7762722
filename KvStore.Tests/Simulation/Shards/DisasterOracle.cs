using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Checks Single Owner, and that keys are lost only with consent, through losses and restores.</summary>
/// <remarks>
/// It goes by what the operator has done, not by generations and incarnations. Clients only append to one key in each
/// slot, so a value is older than another if it is a prefix of that.
/// </remarks>
internal sealed class DisasterOracle(World world, List<SimulatedShard> shards)
{
    public static readonly Dictionary<int, string> Keys =
        SimulatedClusterClients.Tags.ToDictionary(tag => HashSlot.Of(KeyName.ToBytes(tag)));

    // A shard acts on the answers to two rounds of requests, and their senders can be lost meanwhile.
    private static readonly TimeSpan MaxAnswerAge = 2 * ShardNetwork.RequestTimeout;

    private readonly Dictionary<string, (SimulatedShard Source, SimulatedShard? Target)> _moves = [];
    private readonly HashSet<int> _servedSlots = [];

    private IEnumerable<SimulatedShard> Current => shards.Where(shard => shard.RetiredAt is null);

    /// <summary>Checks the entries that a shard commits from now on.</summary>
    public void Observe(SimulatedShard shard) => shard.World.Oracle.Committed += (entry, before, after) =>
    {
        if (after.Catalog.Slots?.Move is { Phase: MovePhase.Exporting } started)
        {
            _moves.TryAdd(started.Id, (shard, Target: null));
        }
        else if (after.Catalog.Slots?.Move is { IsImport: true } move && before.Catalog.Slots?.Move is null)
        {
            _moves[move.Id] = (_moves[move.Id].Source, shard);
        }

        if (after.Catalog.Slots is { IsReplaced: true })
        {
            shard.FencedAt ??= world.Time.Now;
        }

        if (before.Catalog.Slots is { IsReplaced: true } fenced
            && (after.Catalog.Slots is { IsReplaced: false } || entry.GetKeyRows().Any()))
        {
            world.Oracle.Fail($"Single Owner: the replaced {fenced.Self} writes {entry}.");
        }

        foreach (var slot in shard.RetiredAt is null && entry.IsWrite ? Keys.Keys.ToArray() : [])
        {
            if (FindViolation(shard, slot, entry, before, after) is { } violation)
            {
                world.Oracle.Fail(violation);
            }
        }
    };

    /// <summary>Returns null if all current shards serve, all moves have ended, and each key is on its owner.</summary>
    public string? FindUnsettled()
    {
        if (Current.FirstOrDefault(shard => !shard.IsConfirmed || shard.StoredMap!.Move is not null) is { } busy)
        {
            return $"{busy} is not settled";
        }

        var problems =
            from slot in Keys.Keys
            let owner = Current.FirstOrDefault(shard => Serves(shard, shard.World.Oracle.CommittedState, slot))
            from shard in Current
            where shard.StoredMap!.GetOwner(slot) != owner?.Name
                || (shard != owner && Read(shard.World.Oracle.CommittedState, slot) != "")
            select $"slot {slot} belongs to {owner?.Name ?? "no shard"}, but {shard} has its key or another hint";
        return problems.FirstOrDefault();
    }

    private static bool Serves(SimulatedShard shard, ExpectedState state, int slot) =>
        state.Catalog.Slots is { } map && map.ConfirmedBy == shard.World.ClusterId && map.Owns(slot);

    private static bool HasWholeCopy(ExpectedState state, int slot) => state.Catalog.Slots is { IsCopy: false } map
        && (map.GetOwner(slot) == map.Self
            || (map.Move is { Phase: MovePhase.HandedOver } or { IsImport: true, SourceIndex: > 0 }
                && map.Move.Slots.Contains(slot)));

    private static string Read(ExpectedState state, int slot) =>
        state.Find(Keys[slot]).Value is { } value ? KeyName.ToText(value.Span) : "";

    private string? FindViolation(
        SimulatedShard shard, int slot, Entry entry, ExpectedState before, ExpectedState after)
    {
        var (served, serves) = (Serves(shard, before, slot), Serves(shard, after, slot));
        if (served && !serves && after.Catalog.Slots!.Move is not { Phase: MovePhase.HandedOver })
        {
            return $"Durability: {shard} gives up slot {slot} without a handover.";
        }

        if (HasWholeCopy(before, slot) && HasWholeCopy(after, slot))
        {
            if (!Read(after, slot).StartsWith(Read(before, slot), StringComparison.Ordinal))
            {
                return $"Durability: {shard} loses writes to slot {slot}.";
            }
        }
        else if (HasWholeCopy(before, slot) && !IsSafeElsewhere(shard, slot, entry, before))
        {
            return $"Durability: {shard} deletes the only copy of slot {slot}.";
        }

        return serves && !served ? FindWrongOwner(shard, slot, entry, before, after) : null;
    }

    private string? FindWrongOwner(
        SimulatedShard shard, int slot, Entry entry, ExpectedState before, ExpectedState after)
    {
        var hasData = _servedSlots.Add(slot) || HasWholeCopy(before, slot);
        var isSalvaged = before.Catalog.Slots?.Move is { IsInterrupted: true } move && move.Slots.Contains(slot);
        world.Count(!hasData ? "slot served empty" : isSalvaged ? "slot kept from an interrupted move" : "slot owned");
        foreach (var other in Current.Where(other => other != shard))
        {
            var state = other.World.Oracle.CommittedState;
            if (Serves(other, state, slot))
            {
                return $"Single Owner: both {other} and {shard} own slot {slot}.";
            }

            var isOverlooked = !hasData
                && HasWholeCopy(state, slot)
                && !HasPartner(other, entry, state)
                && (other.IsConfirmed || !IsGivenUp(other, state.Catalog.Slots!, after.Catalog.Slots!));
            if (isOverlooked && !shards.Exists(old => old.RetiredAt >= GetOldestAnswerTime(entry)))
            {
                return $"Durability: {shard} serves slot {slot} empty, although {other} has its keys.";
            }
        }

        return shard.IsAbandoned ? $"Durability: {shard} reverts slot {slot} to '{Read(after, slot)}'."
            : hasData || shard.AcceptedSlots.Contains(slot) ? null
            : $"Durability: {shard} serves slot {slot} empty, without the operator's consent.";
    }

    // The operator has given up the keys of a restored shard that has been left behind, or that was declared lost and
    // has not been added again. Serving them would revert later writes.
    private bool IsGivenUp(SimulatedShard shard, SlotMap restored, SlotMap owner)
    {
        var isLeftBehind = (shard.HasSurvivors || shard.IsAbandoned)
            && !owner.MemberNames.Contains(shard.Name)
            && !Current.Any(other => other.IsConfirmed && other.StoredMap!.MemberNames.Contains(shard.Name));
        return isLeftBehind
            || (owner.FindMember(shard.Name) is { IsLost: true } lost
                && !(restored.DescendsFrom(owner) && restored.FindMember(shard.Name)?.Version > lost.Version));
    }

    private bool IsSafeElsewhere(SimulatedShard shard, int slot, Entry entry, ExpectedState before) =>
        HasPartner(shard, entry, before) || shards.Exists(other =>
            other != shard && MayHaveAnswered(other, entry) && HasWholeCopy(other.World.Oracle.CommittedState, slot));

    // The rules of a move apply for as long as both of its shards exist, and ShardOracle checks those.
    private bool HasPartner(SimulatedShard shard, Entry entry, ExpectedState state) =>
        state.Catalog.Slots?.Move is { } move
        && _moves.TryGetValue(move.Id, out var pair)
        && (shard == pair.Source ? pair.Target : shard == pair.Target ? pair.Source : null) is { } partner
        && MayHaveAnswered(partner, entry);

    private bool MayHaveAnswered(SimulatedShard shard, Entry entry)
    {
        var oldest = GetOldestAnswerTime(entry);
        return !(shard.RetiredAt < oldest && (shard.StoppedAt < oldest || shard.FencedAt < oldest));
    }

    // A failover can delay the commit of an entry, so what counts is when it was written.
    private TimeSpan GetOldestAnswerTime(Entry entry) =>
        world.Time.Now - TimeSpan.FromMilliseconds(world.Time.NowMs - entry.TimeMs) - MaxAnswerAge;
}
