namespace KvStore.Storage;

/// <summary>
/// Computes <see cref="SpaceCounts"/> from scratch. It allocates only where the space changes, so keys should be added
/// in key order.
/// </summary>
internal sealed class KeyCounter
{
    private SpaceCounts _counts; // Outdated for the current space.
    private int _space;
    private KeyCounts _countsOfSpace;

    /// <summary>The counts of the keys that have been added.</summary>
    public SpaceCounts Counts => _counts.With(_space, _countsOfSpace);

    /// <summary>Counts a key that has not been added before.</summary>
    public void Add(ReadOnlySpan<byte> storedKey, in KeySummary summary)
    {
        var space = StoredKey.GetSpace(storedKey);
        if (space != _space)
        {
            _counts = Counts;
            _space = space;
            _countsOfSpace = _counts[space];
        }

        _countsOfSpace = _countsOfSpace.Replace(KeySummary.Missing, summary);
    }
}
