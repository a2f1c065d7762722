using static KvStore.Tests.Model.HandoverState;

namespace KvStore.Tests.Model;

/// <summary>
/// The steps of the <see cref="HandoverModel"/> in which shards are wiped or restored, and an old one returns
/// (KvStore.Node/Sharding/README.md, "Lost and restored shards"). Shard A starts alone, and B is added to it.
/// </summary>
internal sealed class HandoverDisasters(int maxDisasters, HandoverBug bug)
{
    private static readonly Shard Absent = new(Name: 1, Owns: false, Epoch: 1, NoData) { Status = Status.Absent };

    public static HandoverState Start { get; } =
        new(new Shard(Name: 0, Owns: true, Epoch: 1, Data: 0) { Other = null }, Absent, Absent);

    /// <summary>Checks a state after a disaster.</summary>
    public static string? FindViolation(HandoverState state, bool canStep)
    {
        Shard[] current = [state.A, state.B];
        var owners = Array.FindAll(current, shard => shard is { Owns: true, Status: Status.Serving });

        // Until its successor is known, an old shard that runs can still take part in a move.
        var isWithOldShard = state.C is { Status: Status.Serving, HasCopy: true };
        return state.Violation ?? (owners.Length > 1 ? "Two owners"
            : state.IsBAbandoned && owners is [{ Name: 1 }] ? "Keys revert"
            : state.HadCopy && !current.Any(shard => shard.HasCopy) && !isWithOldShard ? "The only copy is deleted"
            : !canStep && (owners is [] || current.Any(shard => shard.Phase != Phase.None)) ? "A recovery is stuck"
            : null);
    }

    /// <summary>Returns the steps that may never happen, and on which no recovery may depend.</summary>
    public IEnumerable<(string, HandoverState)> GetAccidents(HandoverState state)
    {
        if (state.C.Status == Status.Down)
        {
            yield return ("the old shard returns", state with { C = state.C with { Status = Status.Serving } });
        }

        if (state.Disasters == maxDisasters)
        {
            yield break;
        }

        if (state is { Disasters: 0, B.Status: Status.Absent })
        {
            var added = state.B with { Status = Status.Serving };
            yield return ("add B", state with { A = state.A with { Other = 0 }, B = added });
        }

        foreach (var id in Enumerable.Range(0, 2).Where(id => state[id].Status != Status.Absent))
        {
            if (state[id].Status == Status.Serving)
            {
                var saved = Interrupt(state[id]) with { Status = Status.Restored };
                yield return ("back up", id == 0 ? state with { BackupOfA = saved } : state with { BackupOfB = saved });
            }

            if (state[1 - id].Status == Status.Serving)
            {
                yield return ("wipe", Replace(state, id, Absent with { Name = id, Status = Status.Empty }));
                if ((id == 0 ? state.BackupOfA : state.BackupOfB) is { } backup)
                {
                    yield return ("restore one", Replace(state, id, backup));
                }
            }

            if (state.BackupOfA is { Other: null } alone)
            {
                yield return ("restore all but B", Replace(state, id, alone, Absent));
            }

            if (state is { BackupOfA: { } a, BackupOfB: { } b })
            {
                yield return ("restore all", Replace(state, id, a, b));
            }
        }
    }

    /// <summary>Returns what the shards and the operator do about a disaster.</summary>
    public IEnumerable<(string, HandoverState)> GetRecoverySteps(HandoverState state) =>
        state.Disasters == 0 ? [] : [.. GetSteps(state, 0), .. GetSteps(state, 1), .. GetContact(state)];

    private static Shard Interrupt(Shard shard) => shard.Phase switch
    {
        Phase.None => shard,
        Phase.HandedOver or Phase.TakingOver when shard.HasCopy =>
            shard with { IsInterrupted = true, Move = null, Attempt = 0 },
        _ => shard.WithoutMove() with { Data = shard.Owns ? shard.Data : NoData },
    };

    private static bool IsWaiting(Shard shard) => shard.Status is Status.Restored or Status.Empty;

    private static bool IsEarlier(Shard shard, Shard than) =>
        than.Generation != shard.Generation && than.Generation.StartsWith(shard.Generation, StringComparison.Ordinal);

    private static (int Tier, int Generation, int Epoch, int Kind, int Name) GetClaim(Shard shard) => (
        shard is { Owns: true, Status: Status.Serving } ? 3 : shard.HasCopy ? 2 : shard.HasConsent ? 1 : 0,
        shard.Generation.Length,
        shard.Epoch,
        shard.Owns ? 2 : shard.Phase == Phase.TakingOver ? 1 : 0,
        shard.Name);

    // An old shard that returns can send its last response again, so none has to stay in the network.
    private HandoverState Replace(HandoverState state, int returning, params Shard[] successors)
    {
        var old = state[returning].Status == Status.Serving ? state[returning] with { Status = Status.Down } : Absent;
        var next = state with { C = old, Disasters = state.Disasters + 1, Response = null };
        next = successors.Aggregate(
            next, (all, shard) => all.With(shard.Name, shard with { Incarnation = all.Disasters }));
        next = next with
        {
            HadCopy = next.A.HasCopy || (next.B.HasCopy && next.A.Other is not null),
            IsBAbandoned = successors is [{ Other: null } a, var b] && a.Incarnation > b.Incarnation,
        };
        return next.Disasters < maxDisasters ? next : next with { BackupOfA = null, BackupOfB = null };
    }

    private IEnumerable<(string, HandoverState)> GetSteps(HandoverState state, int id)
    {
        var (shard, other) = (state[id], state[1 - id]);
        if (!IsWaiting(shard) && !shard.IsInterrupted)
        {
            yield break;
        }

        if (state is { A.Other: null, B.Status: Status.Restored } && IsEarlier(state.B, state.A))
        {
            yield return ("leave B out", state with { B = Absent });
            yield break;
        }

        if (bug == HandoverBug.EmptyShardClaimsAll && shard.Status == Status.Empty)
        {
            var owner = shard with { Status = Status.Serving, Owns = true, Data = 0 };
            yield return ("create a map", state.With(id, owner));
        }

        var isClaimed = GetClaim(shard).Tier + GetClaim(other).Tier > 0;
        var isAlone = other.Status == Status.Absent;
        if (!shard.HasConsent && (shard.Status == Status.Empty || !isClaimed) && bug != HandoverBug.ServesEmptySlot)
        {
            yield return ("accept the loss", state.With(id, shard with { HasConsent = true }));
        }
        else if (!isAlone && other.Other != shard.Incarnation)
        {
            yield return ("record", state.With(1 - id, Interrupt(other) with { Other = shard.Incarnation }));
        }
        else if (IsWaiting(shard) && other.Status == Status.Serving && shard.Other != other.Incarnation)
        {
            yield return ("record", state.With(id, shard with { Other = other.Incarnation }));
        }
        else if (isAlone || (shard.Other == other.Incarnation && !(id == 1 && IsWaiting(shard) && IsWaiting(other))))
        {
            yield return ("settle", Settle(state, shard, other));
        }
    }

    private HandoverState Settle(HandoverState state, Shard shard, Shard other)
    {
        var wins = GetClaim(shard).CompareTo(GetClaim(other)) > 0 || GetClaim(other).Tier == 0;
        var settled = shard.WithoutMove() with
        {
            Status = Status.Serving,
            HasConsent = false,
            Owns = wins,
            Data = wins ? Math.Max(shard.Data, 0) : NoData,
            Epoch = wins ? Math.Max(shard.Epoch, other.Epoch) + 1 : IsWaiting(shard) ? other.Epoch : shard.Epoch,
            Generation = !IsWaiting(shard) || bug == HandoverBug.KeepsGeneration ? shard.Generation
                : other.Status == Status.Serving ? other.Generation
                : $"{(IsEarlier(shard, other) ? other : shard).Generation}{state.Disasters}",
        };
        var isWrong = wins && !shard.HasCopy && (!shard.HasConsent || other.HasCopy);
        return state.With(shard.Name, settled) with { Violation = isWrong ? "An empty slot is served" : null };
    }

    // The old shard must stop once the shard that it reaches serves, and knows of a later incarnation or is one.
    private IEnumerable<(string, HandoverState)> GetContact(HandoverState state)
    {
        var (old, other) = (state.C, state[1 - state.C.Name]);
        if (old is not { Status: Status.Serving, Other: not null }
            || other.Status != Status.Serving
            || (other.Other != state.Disasters && other.Incarnation != state.Disasters))
        {
            yield break;
        }

        var stops = other.Generation == old.Generation
            ? other.Other != old.Incarnation && bug != HandoverBug.IgnoresIncarnation
            : bug != HandoverBug.IgnoresGeneration;
        var hasCopy = state.HadCopy && (state.A.HasCopy || state.B.HasCopy);
        yield return stops
            ? ("contact", state with { C = old with { Status = Status.Replaced }, HadCopy = hasCopy })
            : ("contact", state with { Violation = old.Owns ? "A replaced shard serves" : null });
    }
}
