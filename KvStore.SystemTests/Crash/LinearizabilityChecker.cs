using System.Collections.Immutable;

namespace KvStore.SystemTests.Crash;

/// <summary>What a client wants of a key.</summary>
internal enum OperationKind
{
    Read,
    Write,

    /// <summary>Write, if the value still is one that was read before.</summary>
    CompareAndSet,

    /// <summary>Count up by one.</summary>
    Increment,
}

/// <summary>What a client asked, and what it heard.</summary>
/// <param name="Value">What it wrote, or read, or counted to; null for no value.</param>
/// <param name="Expected">Of a <see cref="OperationKind.CompareAndSet"/>: the value that must be there.</param>
/// <param name="InvokedAt">Its place in the order of all beginnings and ends.</param>
/// <param name="CompletedAt">The place of its end; null when nobody knows whether it was done.</param>
/// <param name="ConditionFailed">The condition did not hold.</param>
internal sealed record Operation(
    string Key,
    OperationKind Kind,
    string? Value,
    string? Expected,
    long InvokedAt,
    long? CompletedAt,
    bool ConditionFailed = false)
{
    /// <summary>Whether this can have happened when the key had a value.</summary>
    /// <param name="after">What the key has then.</param>
    public bool TryApply(string? before, out string? after)
    {
        var count = int.TryParse(before, CultureInfo.InvariantCulture, out var number) ? number + 1 : 1;
        (after, var isPossible) = Kind switch
        {
            OperationKind.Read => (before, before == Value),
            OperationKind.Write => (Value, true),
            OperationKind.CompareAndSet => (ConditionFailed ? before : Value, ConditionFailed != (before == Expected)),
            _ => ($"{count}", CompletedAt is null || Value == $"{count}"),
        };
        return isPossible;
    }
}

/// <summary>
/// Whether there is one order of all operations on a key that explains every answer, in which each happens between its
/// beginning and its end (M. Herlihy, J. Wing, 1990). The search is that of J. Wing and C. Gong (1993), which forgets
/// nothing that it has tried, as G. Lowe's (2017) and Porcupine.
/// </summary>
internal static class LinearizabilityChecker
{
    /// <summary>What cannot be explained, in words; null when all can.</summary>
    /// <param name="history">The operations on one key.</param>
    public static string? FindViolation(IEnumerable<Operation> history)
    {
        var all = history.OrderBy(operation => operation.InvokedAt).ToList();
        var known = all.FindAll(operation => operation.CompletedAt is not null);
        var open = all.FindAll(operation => operation.CompletedAt is null);
        var tried = new Dictionary<(int, string, string?), List<ImmutableHashSet<int>>>();
        var left = new PriorityQueue<Point, (int, int)>([(new Point(0, [], [], null), default)]);
        var farthest = 0;
        while (left.TryDequeue(out var point, out _))
        {
            if (point.Next == known.Count)
            {
                return null;
            }

            // The fewer of the open ones have happened, the more can still be explained.
            var key = (point.Next, string.Join(',', point.Ahead), point.Value);
            var before = tried.TryGetValue(key, out var sets) ? sets : tried[key] = [];
            if (before.Exists(point.Open.IsSupersetOf)) // Or as few as before.
            {
                continue;
            }

            before.Add(point.Open);
            farthest = Math.Max(farthest, point.Next);
            PushNext(point);
        }

        return $"LATEST: no order explains {known[farthest]} after {string.Join(", ", known[Math.Max(0, farthest - 10)..farthest])}";

        // Whatever began before the first end among those that are left can be next.
        void PushNext(Point point)
        {
            var firstEnd = long.MaxValue;
            for (var i = point.Next; i < known.Count && known[i].InvokedAt < firstEnd; i++)
            {
                firstEnd = point.Ahead.Contains(i) ? firstEnd : Math.Min(firstEnd, known[i].CompletedAt!.Value);
            }

            var hasCounted = false;
            for (var i = 0; i < open.Count && open[i].InvokedAt < firstEnd; i++)
            {
                // One that replaces another open one explains nothing that it does not explain alone, and one increment
                // is like another.
                var isOfUse = !point.Open.Contains(i) && !(point.IsOpenNow && open[i].Kind == OperationKind.Write)
                    && !(hasCounted && open[i].Kind == OperationKind.Increment);
                hasCounted |= isOfUse && open[i].Kind == OperationKind.Increment;
                if (isOfUse && open[i].TryApply(point.Value, out var value) && value != point.Value)
                {
                    Push(point with { Open = point.Open.Add(i), Value = value, IsOpenNow = true });
                }
            }

            for (var i = point.Next; i < known.Count && known[i].InvokedAt < firstEnd; i++)
            {
                if (!point.Ahead.Contains(i) && known[i].TryApply(point.Value, out var value))
                {
                    var next = point.Next;
                    var ahead = point.Ahead.Add(i);
                    for (; ahead.Contains(next); next++)
                    {
                        ahead = ahead.Remove(next);
                    }

                    Push(new Point(next, ahead, point.Open, value));
                }
            }
        }

        void Push(Point point) => left.Enqueue(point, (point.Open.Count, -point.Next));
    }

    /// <summary>How far a search has come.</summary>
    /// <param name="Next">All known operations before this one have happened,</param>
    /// <param name="Ahead">these beyond it,</param>
    /// <param name="Open">and of those that nobody knows of, these.</param>
    /// <param name="Value">What the key has now,</param>
    /// <param name="IsOpenNow">and whether one of the latter has made it so.</param>
    private sealed record Point(
        int Next, ImmutableSortedSet<int> Ahead, ImmutableHashSet<int> Open, string? Value, bool IsOpenNow = false);
}
