namespace KvStore.Search;

/// <summary>The documents that match all of some parts, whose words are close to each other: a phrase.</summary>
/// <param name="slop">How many other words may be among them.</param>
/// <param name="isInOrder">Whether the words must have the order of the parts.</param>
internal sealed class ProximityMatcher(Meter meter, List<Matcher> parts, long slop, bool isInOrder)
    : AndMatcher(meter, parts)
{
    private readonly List<int>[] _positions = [.. parts.Select(_ => new List<int>())];

    public long Slop => slop;

    public bool IsInOrder => isInOrder;

    public override IEnumerable<Candidate> Enumerate() => base.Enumerate().Where(candidate => AreClose(candidate));

    public override bool Matches(in Candidate candidate) => base.Matches(candidate) && AreClose(candidate);

    private bool AreClose(in Candidate candidate)
    {
        for (var i = 0; i < _positions.Length; i++)
        {
            _positions[i].Clear();
            Parts[i].AddPositions(candidate, _positions[i]);
            _positions[i].Sort();
        }

        // A part without words, such as a tag, can be anywhere.
        var lists = Array.FindAll(_positions, positions => positions.Count > 0);
        foreach (var starts in isInOrder ? lists.Take(1) : lists)
        {
            Meter.Charge(20L * starts.Count * lists.Length);
            if (starts.Exists(start => FindEnd(lists, start) - start - (lists.Length - 1) <= slop))
            {
                return true;
            }
        }

        return lists.Length == 0;
    }

    // Returns the end of the shortest stretch from a position on that has a word of each list.
    private long FindEnd(List<int>[] lists, int start)
    {
        var end = start - 1;
        foreach (var positions in lists)
        {
            var found = positions.BinarySearch(isInOrder ? end + 1 : start);
            if (found < 0 && (found = ~found) == positions.Count)
            {
                return long.MaxValue;
            }

            end = Math.Max(end, positions[found]);
        }

        return end;
    }
}
