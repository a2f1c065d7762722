namespace KvStore.Storage;

/// <summary>
/// The rows of the state that were read last, as far as their keys are unchanged: what many ask for is found ten times
/// faster than in the engine. Any thread; a set-associative cache, in which a key takes the place of another when its
/// set is full.
/// </summary>
internal sealed class RowCache(KeyChangeTracker changes)
{
    private const int Places = 1 << 14;
    // With one place for each key, a quarter of the reads of 10,000 keys found another one there.
    private const int Ways = 16;
    private const int RowBytesMax = 1 << 10;

    private readonly Row?[] _rows = new Row?[Places];
    private readonly int[] _hashes = new int[Places]; // Say where to look, and no more: threads may mix them up.
    private int _evictions;

    /// <summary>Finds what a key holds in the state.</summary>
    public bool TryRead(ReadOnlySpan<byte> key, out ReadResult found)
    {
        var hash = KeyChangeTracker.HashKey(key);
        var row = Find(SetOf(hash), hash) is { } place ? Volatile.Read(ref _rows[place]) : null;
        found = row?.Found ?? default;
        return row is not null && key.SequenceEqual(row.Key) && changes.IsUnchanged(hash, ref row.Since);
    }

    /// <summary>Keeps what was read.</summary>
    /// <param name="since">A moment before it was looked whether anything newer than the state is there.</param>
    public void Add(ReadOnlySpan<byte> key, in ReadResult found, long since)
    {
        if (key.Length + found.Value?.Length <= RowBytesMax)
        {
            var hash = KeyChangeTracker.HashKey(key);
            var set = SetOf(hash);
            var place =
                Find(set, hash) ?? Find(set, hash: 0) ?? set + (Interlocked.Increment(ref _evictions) & (Ways - 1));
            _hashes[place] = hash;
            Volatile.Write(ref _rows[place], new Row(key.ToArray(), found, since));
        }
    }

    // Its first place.
    private static int SetOf(int hash) => hash % (Places / Ways) * Ways;

    private int? Find(int set, int hash) =>
        _hashes.AsSpan(set, Ways).IndexOf(hash) is >= 0 and var way ? set + way : null;

    private sealed class Row(byte[] key, in ReadResult found, long since)
    {
        public long Since = since;

        public byte[] Key { get; } = key;

        public ReadResult Found { get; } = found;
    }
}
