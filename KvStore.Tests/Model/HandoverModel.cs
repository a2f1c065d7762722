using static KvStore.Tests.Model.HandoverState;

namespace KvStore.Tests.Model;

/// <summary>A mistake that <see cref="HandoverModel"/> must find.</summary>
public enum HandoverBug
{
    None,
    OwnsBeforeHandover,
    OwnsWithoutTail,
    CancelsAfterHandover,
    DeletesAtHandover,
    AcceptsOldOffer,
    IgnoresAttempt,
    TargetGivesUp,
    NeverHandsOver,
    KeepsGeneration,
    IgnoresGeneration,
    IgnoresIncarnation,
    EmptyShardClaimsAll,
    SuccessorAnswersPull,
    ServesEmptySlot,
}

/// <summary>Explores every order of events in the moves of one slot (KvStore.Node/Sharding/README.md).</summary>
/// <remarks>
/// A shard is its committed state, because the model of replication covers the rest. Each step reads only that state
/// and a message, so a leader can crash between any two. The last offer, pull and response stay in the network, where
/// they can be lost, late or repeated. The slot's data is the number of its writes.
/// </remarks>
internal sealed class HandoverModel(int shardCount, int maxMoves, int maxWrites, HandoverBug bug, int maxDisasters = 0)
{
    private const int MaxAttempt = 1;

    private readonly HandoverDisasters _disasters = new(maxDisasters, bug);

    /// <summary>Returns the number of states, and the shortest violation if there is one.</summary>
    public (int StateCount, string? Counterexample) Check()
    {
        var empty = new Shard(Name: 0, Owns: false, Epoch: 1, NoData);
        var start = maxDisasters > 0
            ? HandoverDisasters.Start
            : new(empty with { Owns = true, Data = 0 }, empty with { Name = 1 }, empty with { Name = 2 });
        var parents = new Dictionary<HandoverState, (HandoverState? State, string Step)> { [start] = (null, "start") };
        var queue = new Queue<HandoverState>([start]);
        while (queue.TryDequeue(out var state))
        {
            var steps = Enumerable.Range(0, shardCount).SelectMany(id => GetSteps(state, id)).ToList();
            steps.AddRange(_disasters.GetRecoverySteps(state));
            var canStep = steps.Exists(step => step.Next != state && step.Name != "cancel");
            if (FindViolation(state, canStep) is { } violation)
            {
                return (parents.Count, $"{violation} after: {Describe(state)}");
            }

            steps.AddRange([.. _disasters.GetAccidents(state), .. maxDisasters > 0 ? GetSteps(state, id: 2) : []]);
            foreach (var (name, next) in steps.Where(step => parents.TryAdd(step.Next, (state, step.Name))))
            {
                queue.Enqueue(next);
            }
        }

        return (parents.Count, null);

        string Describe(HandoverState state) =>
            parents[state] is ({ } parent, var step) ? $"{Describe(parent)}, {step}" : "start";
    }

    private static bool IsSource(Shard shard, Move move) =>
        shard.Name == move.Source && move.Incarnations == (shard.Incarnation, shard.Other);

    private static bool IsTarget(Shard shard, Move move) => shard.Status == Status.Serving
        && shard.Name == move.Target
        && move.Incarnations == (shard.Other, shard.Incarnation);

    private static string? FindViolation(HandoverState state, bool canStep)
    {
        if (state.Disasters > 0)
        {
            return HandoverDisasters.FindViolation(state, canStep);
        }

        Shard[] all = [state.A, state.B, state.C];
        var holders = Array.FindAll(all, shard => shard.Owns || shard.Phase == Phase.HandedOver);
        return all.Count(shard => shard.Owns) > 1 ? "Two owners"
            : all.Any(shard => shard.Owns && shard.Data != state.Writes) ? "The owner lacks a write"
            : !holders.Any(shard => shard.Data == state.Writes) ? "No shard keeps the data"
            : all.Any(shard => shard is { Owns: false, Phase: Phase.None, Data: not NoData }) ? "Rows are left behind"
            : !canStep && all.Any(shard => shard.Phase != Phase.None) ? "A move is stuck"
            : null;
    }

    private IEnumerable<(string Name, HandoverState Next)> GetSteps(HandoverState state, int id)
    {
        var shard = state[id];
        if (shard.Status == Status.Empty && bug == HandoverBug.SuccessorAnswersPull && state.Pull?.Move!.Source == id)
        {
            yield return ("respond", state with { Response = new(state.Pull, NoData, IsHandedOver: false) });
        }

        if (shard.Status != Status.Serving || shard.IsInterrupted)
        {
            yield break;
        }

        if (shard.Owns && state.Writes < maxWrites)
        {
            var written = shard with { Data = shard.Data + 1 };
            yield return ("write", state.With(id, written) with { Writes = state.Writes + 1 });
        }

        if (shard.Phase == Phase.Deleting)
        {
            var cleared = shard.WithoutMove() with { Data = shard.Owns ? shard.Data : NoData };
            yield return ("delete", state.With(id, cleared));
        }

        foreach (var step in GetSourceSteps(state, id).Concat(GetTargetSteps(state, id)))
        {
            yield return step;
        }
    }

    private IEnumerable<(string, HandoverState)> GetSourceSteps(HandoverState state, int id)
    {
        var shard = state[id];
        var canStart = shard is { Owns: true, Phase: Phase.None, Other: not null } && state.Moves < maxMoves;
        foreach (var target in Enumerable.Range(0, canStart ? shardCount : 0).Where(target => target != shard.Name))
        {
            var move = new Move(
                state.Moves + 1, shard.Name, target, shard.Epoch + 1, (shard.Incarnation, shard.Other!.Value));
            var started = state.With(id, shard with { Phase = Phase.Exporting, Move = move });
            yield return ("start a move", started with { Moves = move.Id });
        }

        var isHandedOver = shard.Phase == Phase.HandedOver;
        var isSource = isHandedOver || shard.Phase == Phase.Exporting;
        if (isSource)
        {
            yield return ("offer", state with { Offer = shard.Move });
        }

        if (isSource && (!isHandedOver || bug == HandoverBug.CancelsAfterHandover))
        {
            yield return ("cancel", state.With(id, shard.WithoutMove() with { Owns = true }));
        }

        // An epoch never falls, so a late answer of the target is still true.
        var hasArrived = isHandedOver && new[] { state.A, state.B, state.C }
            .Any(target => IsTarget(target, shard.Move!) && target.Epoch >= shard.Move!.Epoch);
        if (hasArrived || (isHandedOver && bug == HandoverBug.DeletesAtHandover))
        {
            yield return ("learn of the owner", state.With(id, shard with { Phase = Phase.Deleting }));
        }

        if (state.Pull is not { Move: { } pulled } pull || !IsSource(shard, pulled))
        {
            yield break;
        }

        var isCurrent = isSource && shard.Move == pulled;
        yield return ("respond", state with { Response = new(pull, isCurrent ? shard.Data : NoData, isHandedOver) });
        if (isCurrent && !isHandedOver && pull.Phase == Phase.TakingOver && bug != HandoverBug.NeverHandsOver)
        {
            var handedOver = shard with { Owns = false, Epoch = pulled.Epoch, Phase = Phase.HandedOver };
            yield return ("hand over", state.With(id, handedOver));
        }
    }

    private IEnumerable<(string, HandoverState)> GetTargetSteps(HandoverState state, int id)
    {
        var shard = state[id];
        if (state.Offer is { } offer && IsTarget(shard, offer) && shard.Phase == Phase.None
            && (shard.Epoch < offer.Epoch || bug == HandoverBug.AcceptsOldOffer))
        {
            yield return ("accept", state.With(id, shard with { Phase = Phase.Importing, Move = offer }));
        }

        if (shard.Phase is not (Phase.Importing or Phase.TakingOver))
        {
            yield break;
        }

        yield return ("pull", state with { Pull = shard });

        // It gives a whole copy up only when the source says that the log after it is gone.
        var canStartOver = shard.Data == NoData || IsSource(state[shard.Move!.Source], shard.Move);
        if (shard.Attempt < MaxAttempt && canStartOver)
        {
            yield return ("start over", state.With(id, shard with { Attempt = shard.Attempt + 1, Data = NoData }));
        }

        if (bug == HandoverBug.TargetGivesUp)
        {
            yield return ("give up", state.With(id, shard.WithoutMove()));
        }

        if (state.Response is not var (pull, data, isHandedOver)
            || (bug == HandoverBug.IgnoresAttempt ? pull.Move != shard.Move : pull != shard))
        {
            yield break;
        }

        // A response has only what the target lacked when it asked.
        var merged = shard.Data + data - pull.Data;
        var isFinal = isHandedOver || (bug == HandoverBug.OwnsBeforeHandover && shard.Phase == Phase.TakingOver);
        var owned = bug == HandoverBug.OwnsWithoutTail ? shard.Data : merged;
        var owner = shard.WithoutMove() with { Owns = true, Epoch = shard.Move!.Epoch, Data = owned };
        yield return data == NoData ? ("undo", state.With(id, shard with { Phase = Phase.Deleting }))
            : isFinal ? ("own", state.With(id, owner))
            : ("copy", state.With(id, shard with { Data = merged, Phase = Phase.TakingOver }));
    }
}
