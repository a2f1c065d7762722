using System.IO.Hashing;
using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>
/// A hierarchical navigable small world graph over <see cref="VectorSlots"/> (Y. Malkov and D. Yashunin, 2016). Any
/// number of threads can search while one links; the slots must not change meanwhile.
/// </summary>
/// <remarks>
/// A search may see a list of links that is half rewritten, which is harmless, since each of them is a slot. USearch
/// is not used because its package has no build for Linux on ARM, and needs a library that .NET's images lack.
/// </remarks>
internal sealed class VectorGraph(VectorSlots slots)
{
    private const int MaxLevel = 16;

    private readonly VectorSpace _space = slots.Space;

    // For each level of a slot: the number of its links, and room for 2M of them on level 0 and for M above.
    private readonly List<int[]> _links = [];
    private readonly List<int> _unlinked = []; // From _linkedCount on, the slots whose links do not fit their vectors.
    private readonly List<bool> _isUnlinked = [];
    private volatile int _linkedCount;
    private volatile int _entry = -1;

    public int UnlinkedCount => _unlinked.Count - _linkedCount;

    /// <summary>The slots that a search can miss, which must be compared singly. Read it before that.</summary>
    public ReadOnlySpan<int> Unlinked => CollectionsMarshal.AsSpan(_unlinked)[_linkedCount..];

    public long Bytes => (long)_links.Count * (64 + (2 * _space.M * sizeof(int)));

    /// <summary>Notes that a slot has another vector. No other thread may use the graph meanwhile.</summary>
    public void OnFilled(int slot)
    {
        if (slot == _links.Count)
        {
            // Each level has 1/M of the slots of the one below.
            var uniform = (XxHash32.HashToUInt32(BitConverter.GetBytes(slot)) + 1.0) / uint.MaxValue;
            _links.Add(new int[GetOffset(1 + Math.Min(MaxLevel, (int)-Math.Log(uniform, _space.M)))]);
            _isUnlinked.Add(false);
        }

        if (_linkedCount > _unlinked.Count / 2)
        {
            _unlinked.RemoveRange(0, _linkedCount);
            _linkedCount = 0;
        }

        if (!_isUnlinked[slot])
        {
            _isUnlinked[slot] = true;
            _unlinked.Add(slot);
        }
    }

    /// <summary>Links the next of the <see cref="Unlinked"/> slots, or returns false if there is none.</summary>
    public bool TryLinkNext()
    {
        if (Unlinked is not [var slot, ..])
        {
            return false;
        }

        var top = GetTopLevel(slot);
        var vector = slots[slot];
        var start = _entry < 0 ? -1 : Descend(vector, top);
        var entryTop = _entry < 0 ? -1 : GetTopLevel(_entry);
        for (var level = Math.Min(top, entryTop); level >= 0; level--)
        {
            var ef = Math.Max(_space.EfConstruction, _space.M);
            var found = SearchLevel(vector, start, level, ef, other => other != slot, long.MaxValue, meter: null)!;
            Bypass(slot, level);
            var chosen = Choose(found, _space.M);
            SetLinks(slot, level, chosen);
            chosen.ForEach(neighbor => AddLink(neighbor, level, slot));
            start = found is [var nearest, ..] ? nearest.Slot : start;
        }

        if (top > entryTop)
        {
            _entry = slot;
        }

        _isUnlinked[slot] = false;
        _linkedCount++;
        return true;
    }

    /// <summary>Finds the nearest slots that are accepted, nearest first.</summary>
    /// <param name="count">How many to find. The more, the fewer of the nearest are missed.</param>
    /// <returns>Null if that takes more than <paramref name="maxDistances"/>.</returns>
    public List<(double Distance, int Slot)>? Search(
        ReadOnlySpan<byte> vector, int count, Func<int, bool> isAccepted, long maxDistances, Meter meter) => _entry < 0
        ? []
        : SearchLevel(vector, Descend(vector, level: 0), level: 0, count, isAccepted, maxDistances, meter);

    private int GetOffset(int level) => level == 0 ? 0 : _space.M + (level * (_space.M + 1));

    private int GetTopLevel(int slot) => ((_links[slot].Length - _space.M) / (_space.M + 1)) - 1;

    private ReadOnlySpan<int> GetLinks(int slot, int level)
    {
        var links = _links[slot].AsSpan(GetOffset(level));
        return links.Slice(1, Volatile.Read(ref links[0]));
    }

    private void SetLinks(int slot, int level, List<int> neighbors)
    {
        var links = _links[slot].AsSpan(GetOffset(level));
        for (var i = 0; i < neighbors.Count; i++)
        {
            links[i + 1] = neighbors[i];
        }

        Volatile.Write(ref links[0], neighbors.Count);
    }

    private double Distance(int left, int right) => _space.Distance(slots[left], slots[right]);

    // Walks to ever nearer slots on each level above the given one.
    private int Descend(ReadOnlySpan<byte> vector, int level)
    {
        var nearest = _entry;
        var nearestDistance = _space.Distance(vector, slots[nearest]);
        for (var above = GetTopLevel(nearest); above > level;)
        {
            var from = nearest;
            var neighbors = GetLinks(from, above);
            for (var i = 0; i < neighbors.Length; i++)
            {
                slots.Prefetch(neighbors, i);
                var neighbor = neighbors[i];
                if (_space.Distance(vector, slots[neighbor]) is var distance && distance < nearestDistance)
                {
                    nearest = neighbor;
                    nearestDistance = distance;
                }
            }

            above -= nearest == from ? 1 : 0;
        }

        return nearest;
    }

    private List<(double Distance, int Slot)>? SearchLevel(
        ReadOnlySpan<byte> vector,
        int start,
        int level,
        int count,
        Func<int, bool> isAccepted,
        long maxDistances,
        Meter? meter)
    {
        var words = (_links.Count / 64) + 1;
        var visited = ArrayPool<ulong>.Shared.Rent(words);
        Array.Clear(visited, 0, words);
        var candidates = new PriorityQueue<int, double>(512);
        var results = new PriorityQueue<int, double>(Math.Min(count, 1_024) + 1); // By negated distance.
        var maxDistance = double.PositiveInfinity;
        Span<int> unvisited = stackalloc int[2 * _space.M];
        for (ReadOnlySpan<int> neighbors = [start]; maxDistances >= 0;)
        {
            var unvisitedCount = 0;
            foreach (var slot in neighbors)
            {
                if ((visited[slot / 64] & (1UL << slot)) == 0)
                {
                    visited[slot / 64] |= 1UL << slot;
                    unvisited[unvisitedCount++] = slot;
                }
            }

            for (var i = 0; i < unvisitedCount; i++)
            {
                slots.Prefetch(unvisited[..unvisitedCount], i);
                maxDistances--;
                meter?.Charge(_space.DistanceNanoseconds);
                var distance = _space.Distance(vector, slots[unvisited[i]]);
                if (distance < maxDistance || results.Count < count) // One that has overflowed is below no bound.
                {
                    candidates.Enqueue(unvisited[i], distance);
                }
            }

            if (!candidates.TryDequeue(out var next, out var nextDistance) || nextDistance > maxDistance)
            {
                break;
            }

            // Most candidates never have their turn, so testing each only now saves most tests of a filter.
            if (isAccepted(next))
            {
                maxDistance = Keep(results, next, nextDistance, count);
            }

            neighbors = GetLinks(next, level);
        }

        ArrayPool<ulong>.Shared.Return(visited);
        var found = results.UnorderedItems.Select(item => (Distance: -item.Priority, Slot: item.Element)).ToList();
        found.Sort();
        return maxDistances >= 0 ? found : null;
    }

    // Returns the distance below which a further slot is wanted.
    private static double Keep(PriorityQueue<int, double> results, int slot, double distance, int count)
    {
        if (results.Count < count)
        {
            results.Enqueue(slot, -distance);
        }
        else
        {
            results.DequeueEnqueue(slot, -distance);
        }

        return results.Count == count && results.TryPeek(out _, out var negated) ? -negated : double.PositiveInfinity;
    }

    // The paper's heuristic: a candidate that is nearer to a chosen one than to the slot is reached through that.
    private List<int> Choose(List<(double Distance, int Slot)> candidates, int maxCount)
    {
        var chosen = new List<int>(maxCount);
        foreach (var (distance, candidate) in candidates)
        {
            if (chosen.Count < maxCount && !chosen.Exists(other => IsCloser(candidate, other, distance)))
            {
                chosen.Add(candidate);
            }
        }

        return chosen;

        // Copies of one vector would otherwise link only to each other, and trap a search.
        bool IsCloser(int candidate, int other, double distance) => Distance(candidate, other) is var between
            && (between < distance || (between == distance && slots[candidate].SequenceEqual(slots[other])));
    }

    private void AddLink(int slot, int level, int added)
    {
        var maxCount = level == 0 ? 2 * _space.M : _space.M;
        List<int> links = [.. GetLinks(slot, level)];
        if (slot == added || links.Contains(added))
        {
            return;
        }

        links.Add(added);
        if (links.Count > maxCount)
        {
            links = Choose([.. links.Select(neighbor => (Distance(slot, neighbor), neighbor)).Order()], maxCount);
        }

        SetLinks(slot, level, links);
    }

    // A slot with another vector moves away, so each former neighbor gets the nearest of the others in its place.
    private void Bypass(int slot, int level)
    {
        var former = GetLinks(slot, level).ToArray();
        foreach (var neighbor in former)
        {
            List<int> links = [.. GetLinks(neighbor, level)];
            if (links.Remove(slot))
            {
                var others = former.Where(other => other != neighbor && !links.Contains(other));
                links.AddRange([.. others.OrderBy(other => Distance(neighbor, other)).Take(1)]);
                SetLinks(neighbor, level, links);
            }
        }
    }
}
