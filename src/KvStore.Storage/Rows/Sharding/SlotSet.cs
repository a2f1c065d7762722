namespace KvStore.Storage;

/// <summary>An immutable set of hash slots, whose text is a list of ranges such as <c>0-99 200</c>.</summary>
public sealed record SlotSet
{
    private readonly bool[] _slots;
    private readonly string _text;

    /// <summary>Creates the set of the slots that meet a condition.</summary>
    public SlotSet(Func<int, bool> contains)
        : this([.. Enumerable.Range(0, HashSlot.Count).Select(contains)])
    {
    }

    /// <summary>Creates the set of the slots in some ranges.</summary>
    public SlotSet(IEnumerable<SlotRange> ranges)
        : this(Mark(ranges))
    {
    }

    private SlotSet(bool[] slots)
    {
        var ranges = new List<SlotRange>();
        for (var end = 0; Array.IndexOf(slots, true, end) is >= 0 and var first;)
        {
            end = Array.IndexOf(slots, false, first) is >= 0 and var next ? next : slots.Length;
            ranges.Add(new SlotRange(first, end - 1, Shard: ""));
        }

        _slots = slots;
        Ranges = ranges;
        _text = string.Join(' ', ranges);
        Count = ranges.Sum(range => range.Count);
    }

    /// <summary>The set without slots.</summary>
    public static SlotSet Empty { get; } = Parse("");

    /// <summary>The number of slots.</summary>
    public int Count { get; }

    /// <summary>The slots as the fewest ranges, in order and without a shard.</summary>
    public IReadOnlyList<SlotRange> Ranges { get; }

    /// <summary>Parses slots and inclusive ranges, separated by spaces.</summary>
    /// <exception cref="FormatException">A part is not a range of slots.</exception>
    public static SlotSet Parse(string text) => new(
        from part in text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
        select SlotRange.TryParse(part, shard: "")
            ?? throw new FormatException($"Slots must be ranges within 0-{HashSlot.Count - 1}, such as 0-99 200."));

    /// <summary>Returns whether the set has a slot, in constant time.</summary>
    public bool Contains(int slot) => _slots[slot];

    /// <summary>Returns whether another set exists, and has a slot of this one.</summary>
    public bool Overlaps(SlotSet? other) => other?.Where(Contains).Count > 0;

    /// <summary>Returns the slots of this set that meet a condition.</summary>
    public SlotSet Where(Func<int, bool> condition) => new(slot => Contains(slot) && condition(slot));

    /// <summary>Returns the lowest slots of this set.</summary>
    public SlotSet Take(int count) =>
        new(Enumerable.Range(0, HashSlot.Count).Where(Contains).Take(count).ToHashSet().Contains);

    /// <inheritdoc/>
    public bool Equals(SlotSet? other) => _text == other?._text;

    /// <inheritdoc/>
    public override int GetHashCode() => _text.GetHashCode(StringComparison.Ordinal);

    /// <inheritdoc/>
    public override string ToString() => _text;

    private static bool[] Mark(IEnumerable<SlotRange> ranges)
    {
        var slots = new bool[HashSlot.Count];
        foreach (var range in ranges)
        {
            slots.AsSpan(range.First, range.Count).Fill(true);
        }

        return slots;
    }
}
