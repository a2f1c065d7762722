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
}

/// <summary>Explores every order of events in the moves of one slot (docs/partitioning.md, "Moving slots").</summary>
/// <remarks>
/// A shard is its committed state, because the model of replication covers the rest. Each step reads only that state
/// and a message, so a leader can crash between any two. The last offer, pull and response stay in the network, where
/// they can be lost, late or repeated. The slot's data is the number of its writes.
/// </remarks>
internal sealed class HandoverModel(int shardCount, int maxMoves, int maxWrites, HandoverBug bug)
{
    private const int NoData = -1;
    private const int MaxAttempt = 1;

    private enum Phase
    {
        None,
        Exporting,
        HandedOver,
        Importing,
        TakingOver,
        Deleting,
    }

    /// <summary>Returns the number of states, and the shortest violation if there is one.</summary>
    public (int StateCount, string? Counterexample) Check()
    {
        var empty = new Shard(Owns: false, Epoch: 1, NoData);
        var start = new Cluster(empty with { Owns = true, Data = 0 }, empty, empty);
        var parents = new Dictionary<Cluster, (Cluster? State, string Step)> { [start] = (null, "start") };
        var queue = new Queue<Cluster>([start]);
        while (queue.TryDequeue(out var state))
        {
            var steps = Enumerable.Range(0, shardCount).SelectMany(id => GetSteps(state, id)).ToList();
            var canStep = steps.Exists(step => step.Next != state && step.Name != "cancel");
            if (FindViolation(state, canStep) is { } violation)
            {
                return (parents.Count, $"{violation} after: {Describe(state)}");
            }

            foreach (var (name, next) in steps.Where(step => parents.TryAdd(step.Next, (state, step.Name))))
            {
                queue.Enqueue(next);
            }
        }

        return (parents.Count, null);

        string Describe(Cluster state) =>
            parents[state] is ({ } parent, var step) ? $"{Describe(parent)}, {step}" : "start";
    }

    private static string? FindViolation(Cluster state, bool canStep)
    {
        Shard[] all = [state.A, state.B, state.C];
        var holders = Array.FindAll(all, shard => shard.Owns || shard.Phase == Phase.HandedOver);
        return all.Count(shard => shard.Owns) > 1 ? "Two owners"
            : all.Any(shard => shard.Owns && shard.Data != state.Writes) ? "The owner lacks a write"
            : !holders.Any(shard => shard.Data == state.Writes) ? "No shard keeps the data"
            : all.Any(shard => shard is { Owns: false, Phase: Phase.None, Data: not NoData }) ? "Rows are left behind"
            : !canStep && all.Any(shard => shard.Phase != Phase.None) ? "A move is stuck"
            : null;
    }

    private IEnumerable<(string Name, Cluster Next)> GetSteps(Cluster state, int id)
    {
        var shard = state[id];
        if (shard.Owns && state.Writes < maxWrites)
        {
            var written = shard with { Data = shard.Data + 1 };
            yield return ("write", state.With(id, written) with { Writes = shard.Data + 1 });
        }

        if (shard.Phase == Phase.Deleting)
        {
            var cleared = new Shard(shard.Owns, shard.Epoch, shard.Owns ? shard.Data : NoData);
            yield return ("delete", state.With(id, cleared));
        }

        foreach (var step in GetSourceSteps(state, id).Concat(GetTargetSteps(state, id)))
        {
            yield return step;
        }
    }

    private IEnumerable<(string, Cluster)> GetSourceSteps(Cluster state, int id)
    {
        var shard = state[id];
        var canStart = shard is { Owns: true, Phase: Phase.None } && state.Moves < maxMoves;
        foreach (var target in Enumerable.Range(0, canStart ? shardCount : 0).Where(target => target != id))
        {
            var move = new Move(state.Moves + 1, id, target, shard.Epoch + 1);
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
            yield return ("cancel", state.With(id, new Shard(Owns: true, shard.Epoch, shard.Data)));
        }

        // An epoch never falls, so a late answer of the target is still true.
        if (isHandedOver
            && (state[shard.Move!.Target].Epoch >= shard.Move.Epoch || bug == HandoverBug.DeletesAtHandover))
        {
            yield return ("learn of the owner", state.With(id, shard with { Phase = Phase.Deleting }));
        }

        if (state.Pull is not { Move: { } pulled } pull || pulled.Source != id)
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

    private IEnumerable<(string, Cluster)> GetTargetSteps(Cluster state, int id)
    {
        var shard = state[id];
        if (state.Offer is { } offer && offer.Target == id && shard.Phase == Phase.None
            && (shard.Epoch < offer.Epoch || bug == HandoverBug.AcceptsOldOffer))
        {
            yield return ("accept", state.With(id, shard with { Phase = Phase.Importing, Move = offer }));
        }

        if (shard.Phase is not (Phase.Importing or Phase.TakingOver))
        {
            yield break;
        }

        yield return ("pull", state with { Pull = shard });
        if (shard.Attempt < MaxAttempt)
        {
            yield return ("start over", state.With(id, shard with { Attempt = shard.Attempt + 1, Data = NoData }));
        }

        if (bug == HandoverBug.TargetGivesUp)
        {
            yield return ("give up", state.With(id, new Shard(Owns: false, shard.Epoch, shard.Data)));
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
        yield return data == NoData ? ("undo", state.With(id, shard with { Phase = Phase.Deleting }))
            : isFinal ? ("own", state.With(id, new Shard(Owns: true, shard.Move!.Epoch, owned)))
            : ("copy", state.With(id, shard with { Data = merged, Phase = Phase.TakingOver }));
    }

    private sealed record Move(int Id, int Source, int Target, int Epoch);

    private sealed record Shard(
        bool Owns, int Epoch, int Data, Phase Phase = Phase.None, Move? Move = null, int Attempt = 0);

    private sealed record Response(Shard Pull, int Data, bool IsHandedOver);

    /// <param name="Pull">The state of the target that has sent the last pull.</param>
    private sealed record Cluster(
        Shard A,
        Shard B,
        Shard C,
        int Writes = 0,
        int Moves = 0,
        Move? Offer = null,
        Shard? Pull = null,
        Response? Response = null)
    {
        public Shard this[int id] => id == 0 ? A : id == 1 ? B : C;

        public Cluster With(int id, Shard shard) =>
            id == 0 ? this with { A = shard } : id == 1 ? this with { B = shard } : this with { C = shard };
    }
}
