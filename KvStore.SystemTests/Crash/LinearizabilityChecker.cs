using System.Collections.Immutable;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Checks that the operations on one key can be put in a sequential order that explains every result, with each
/// operation taking effect between its invocation and its completion (M. Herlihy and J. Wing, 1990).
/// </summary>
/// <remarks>
/// The search is that of J. Wing and C. Gong (1993), with the memoization of G. Lowe (2017) that Porcupine also uses.
/// A pending operation, whose outcome is unknown, may take effect at any time after its invocation, or never.
/// </remarks>
internal sealed class LinearizabilityChecker
{
    private readonly List<Operation> _completed;
    private readonly List<Operation> _pending;
    private readonly PriorityQueue<SearchState, (int PendingCount, int NegativeProgress)> _frontier = new();
    private readonly Dictionary<(int Next, string Ahead, string? Value), List<ImmutableHashSet<int>>> _visited = [];

    private LinearizabilityChecker(IEnumerable<Operation> history)
    {
        var operations = history.OrderBy(operation => operation.InvokedAt).ToList();
        _completed = operations.FindAll(operation => operation.CompletedAt is not null);
        _pending = operations.FindAll(operation => operation.CompletedAt is null);
    }

    /// <summary>Returns null if a key's history is linearizable, or else describes where the search failed.</summary>
    public static string? FindViolation(IEnumerable<Operation> history) => new LinearizabilityChecker(history).Search();

    private string? Search()
    {
        Enqueue(new SearchState(0, [], [], null));
        var farthest = 0;
        while (_frontier.TryDequeue(out var state, out _))
        {
            if (state.Next == _completed.Count)
            {
                return null;
            }

            if (TryVisit(state))
            {
                farthest = Math.Max(farthest, state.Next);
                var horizon = GetEarliestCompletion(state);
                EnqueuePendingSuccessors(state, horizon);
                EnqueueCompletedSuccessors(state, horizon);
            }
        }

        var preceding = string.Join(", ", _completed[Math.Max(0, farthest - 10)..farthest]);
        return $"Linearizability: no order explains {_completed[farthest]} after {preceding}";
    }

    // Skips a state if it was already reached with a subset of its pending operations, which leaves more options.
    private bool TryVisit(SearchState state)
    {
        var key = (state.Next, string.Join(',', state.Ahead), state.Value);
        if (!_visited.TryGetValue(key, out var pendingSets))
        {
            pendingSets = [];
            _visited[key] = pendingSets;
        }

        if (pendingSets.Exists(state.AppliedPending.IsSupersetOf))
        {
            return false;
        }

        pendingSets.Add(state.AppliedPending);
        return true;
    }

    // Only an operation that was invoked before this time can be linearized next.
    private long GetEarliestCompletion(SearchState state)
    {
        var earliest = long.MaxValue;
        for (var i = state.Next; i < _completed.Count && _completed[i].InvokedAt < earliest; i++)
        {
            if (!state.Ahead.Contains(i))
            {
                earliest = Math.Min(earliest, _completed[i].CompletedAt!.Value);
            }
        }

        return earliest;
    }

    private void EnqueuePendingSuccessors(SearchState state, long horizon)
    {
        var hasTriedIncrement = false;
        for (var i = 0; i < _pending.Count && _pending[i].InvokedAt < horizon; i++)
        {
            // A write directly after another pending operation explains nothing that the write alone does not.
            // Pending increments are interchangeable, so only the first one is tried.
            var operation = _pending[i];
            var isIncrement = operation.Kind == OperationKind.Increment;
            if (state.AppliedPending.Contains(i)
                || (state.LastWasPending && operation.Kind == OperationKind.Write)
                || (isIncrement && hasTriedIncrement))
            {
                continue;
            }

            hasTriedIncrement |= isIncrement;
            if (operation.TryApply(state.Value, out var value) && value != state.Value)
            {
                var applied = state.AppliedPending.Add(i);
                Enqueue(state with { AppliedPending = applied, Value = value, LastWasPending = true });
            }
        }
    }

    private void EnqueueCompletedSuccessors(SearchState state, long horizon)
    {
        for (var i = state.Next; i < _completed.Count && _completed[i].InvokedAt < horizon; i++)
        {
            if (state.Ahead.Contains(i) || !_completed[i].TryApply(state.Value, out var value))
            {
                continue;
            }

            var next = state.Next;
            var ahead = state.Ahead.Add(i);
            while (ahead.Contains(next))
            {
                ahead = ahead.Remove(next);
                next++;
            }

            Enqueue(new SearchState(next, ahead, state.AppliedPending, value));
        }
    }

    // States with the fewest pending operations come first, and among those, the ones with the most progress.
    private void Enqueue(SearchState state) => _frontier.Enqueue(state, (state.AppliedPending.Count, -state.Next));

    /// <summary>A partial linearization.</summary>
    /// <param name="Next">The index of the first completed operation that is not linearized yet.</param>
    /// <param name="Ahead">The indexes of later completed operations that are already linearized.</param>
    /// <param name="AppliedPending">The indexes of the pending operations that are linearized.</param>
    /// <param name="Value">The key's value after these operations.</param>
    /// <param name="LastWasPending">Whether the last linearized operation is a pending one.</param>
    private sealed record SearchState(
        int Next,
        ImmutableSortedSet<int> Ahead,
        ImmutableHashSet<int> AppliedPending,
        string? Value,
        bool LastWasPending = false);
}
