namespace KvStore.Search;

/// <summary>Collects the result of a <see cref="VectorQuery"/>. Of equally near vectors, the first keys win.</summary>
internal sealed class Neighbors(VectorQuery query, Meter meter)
{
    private static readonly Comparer<Neighbor> FarthestFirst = Comparer<Neighbor>.Create(
        static (left, right) => Compare(right, left));

    private readonly PriorityQueue<Neighbor, Neighbor> _nearest = new(FarthestFirst);
    private readonly HashSet<ReadOnlyMemory<byte>> _keys = new(KeyComparer.Instance);
    private double _maxDistance = query.Radius;

    /// <summary>Returns whether a vector at a distance could be among the results.</summary>
    public bool Wants(double distance) => distance <= _maxDistance;

    /// <summary>Offers a document that has passed the filter. Offering it again changes nothing.</summary>
    public void Add(ReadOnlyMemory<byte> key, double distance)
    {
        if (!Wants(distance) || _keys.Contains(key))
        {
            return;
        }

        var added = new Neighbor(key.ToArray(), distance);
        _keys.Add(added.Key);
        _nearest.Enqueue(added, added);
        meter.Retain((2 * Meter.ItemBytes) + key.Length);
        meter.Charge(200);
        if (_nearest.Count > query.Count)
        {
            var dropped = _nearest.Dequeue().Key;
            _keys.Remove(dropped);
            meter.Retain(-(2 * Meter.ItemBytes) - dropped.Length);
        }

        if (_nearest.Count == query.Count && _nearest.TryPeek(out var farthest, out _))
        {
            _maxDistance = farthest.Distance;
        }
    }

    /// <summary>Returns the results, nearest first.</summary>
    public List<Neighbor> ToList()
    {
        var neighbors = _nearest.UnorderedItems.Select(item => item.Element).ToList();
        neighbors.Sort(Compare);
        return neighbors;
    }

    private static int Compare(Neighbor left, Neighbor right) => left.Distance != right.Distance
        ? left.Distance.CompareTo(right.Distance)
        : left.Key.Span.SequenceCompareTo(right.Key.Span);

    public readonly record struct Neighbor(ReadOnlyMemory<byte> Key, double Distance);
}
