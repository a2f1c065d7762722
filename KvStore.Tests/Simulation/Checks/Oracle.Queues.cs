using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

// Checks that blocked clients lose no element, receive none twice, and wait only as long as they must.
internal sealed partial class Oracle
{
    // An idle loop runs once per second, and releases the blocked clients in the iteration after it has stepped down.
    private static readonly TimeSpan MaxBlockedWithoutLeadership = TimeSpan.FromSeconds(2.5);

    private readonly HashSet<LogPosition> _deliveredPops = [];
    private readonly Dictionary<BlockingPop, TimeSpan> _strandedSince = []; // On the clock of the node's Raft core.

    /// <summary>Checks the result of a blocking pop.</summary>
    /// <param name="knowledge">What clients had observed when the command started.</param>
    public void OnPopResult(Machine machine, BlockingPop pop, ClientKnowledge knowledge, WriteResult result) =>
        _pendingResponseChecks.Enqueue(() =>
        {
            world.Count($"blocking pop {result.GetType().Name}");
            if (result is WriteResult.Success success)
            {
                CheckWriteQuorum(machine, success);
                CheckPopped(pop, GetPosition(success));
            }
            else if (result is not WriteResult.Unknown)
            {
                CheckNeverLogged(pop.Pending.Fingerprint); // Otherwise the element would be lost.
            }

            if (result is WriteResult.Unchanged unchanged)
            {
                CheckEmptyResult(pop, knowledge, unchanged.At);
            }
        });

    /// <summary>Checks, between two steps, that a command which is blocked has a reason to be.</summary>
    public void CheckBlocked(Machine machine, BlockingPop pop)
    {
        var replica = machine.Replica!;
        var raft = replica.Raft;
        if (pop.Pending.BlockSequence == 0 || replica.Health.Failure is not null)
        {
            return;
        }

        if (!machine.IsLeader || raft.HasLostQuorum)
        {
            _strandedSince.TryAdd(pop, raft.Now);

            // After a process pause, the first iteration may be the one that finds out.
            if (raft.State.WasProcessPaused)
            {
                _strandedSince[pop] = raft.Now;
            }

            if (raft.Now - _strandedSince[pop] > MaxBlockedWithoutLeadership)
            {
                Fail($"Blocking: {pop} is still blocked on {machine.Name}, which cannot accept writes.");
            }

            return;
        }

        world.Count("blocked client checked");
        _strandedSince.Remove(pop);

        // Slewing moves the cluster time back in small steps, so a list that the pop saw expire can briefly return.
        var nowMs = Math.Max(replica.NowMs, pop.ExecutedAtMs);
        if (!replica.Writes.Queue.Blocked.HasReadyKeys
            && _entries.TryGetValue(raft.State.Log.LastPosition, out var last)
            && FindHead(last.State, pop.Keys, Math.Max(nowMs, last.Entry.TimeMs)) is { } head)
        {
            Fail($"Blocking: {pop} is blocked on {machine.Name}, and is not woken although {head.Key} has an element.");
        }
    }

    // Returns the elements of a list in hexadecimal, from left to right.
    private static List<string> GetList(ExpectedState state, string key, long nowMs) =>
        state.Find(key) is { Value: { } metadata } write && !write.IsExpired(nowMs)
            ? [.. state.GetElements(CollectionMetadata.Parser.ParseFrom(metadata.Span).Id.Span).Values]
            : [];

    private static (string Key, string Element)? FindHead(ExpectedState state, string[] keys, long nowMs)
    {
        foreach (var key in keys)
        {
            if (GetList(state, key, nowMs) is [var head, ..])
            {
                return (key, head);
            }
        }

        return null;
    }

    // Each element is delivered by the one committed entry that removes it, and that entry removes nothing else.
    private void CheckPopped(BlockingPop pop, LogPosition position)
    {
        var durable = _entries[position];
        if (!IsCommitted(position) || durable.Entry.Fingerprint != pop.Pending.Fingerprint
            || !_deliveredPops.Add(position))
        {
            Fail($"Accurate Outcomes: {pop} has succeeded at {position}, which is not its own committed entry.");
        }

        var before = GetState(durable.Previous);
        var expected = FindHead(before, pop.Keys, pop.ExecutedAtMs);
        if (pop.Popped is not { } popped || popped != expected)
        {
            Fail($"Isolation: {pop} has returned {pop.Popped} at {position}, instead of {expected}.");
            return;
        }

        var rest = GetList(before, popped.Key, pop.ExecutedAtMs).Skip(1);
        if (durable.Writes.Count != 1 || !rest.SequenceEqual(GetList(durable.State, popped.Key, pop.ExecutedAtMs)))
        {
            Fail($"Isolation: {pop} has returned {popped}, but {position} does not remove exactly that element.");
        }

        RecordObserved(popped.Key, position.Index);
    }

    private void CheckEmptyResult(BlockingPop pop, ClientKnowledge knowledge, LogPosition position)
    {
        if (!pop.IsCanceled)
        {
            Fail($"Blocking: {pop} has returned nothing before its timeout.");
        }

        foreach (var key in pop.Keys)
        {
            CheckLinearizable(knowledge, key, pop.ExecutedAtMs, read: default, position);
        }
    }
}
