namespace KvStore.Storage;

/// <summary>
/// Reads the keys that a command has announced from disk in batches, from the first that is not in memory. To the
/// <see cref="ReadSet"/>, such a key has merely been read a little earlier in the transaction.
/// </summary>
/// <param name="announced">Keys of the namespace, in the order in which the command will read them.</param>
internal sealed class ReadAhead(KeySource source, int ns, IEnumerator<ReadOnlyMemory<byte>> announced)
{
    private const int BatchKeys = 128; // It bounds the values that are held before the command is charged for them.

    private Dictionary<ReadOnlyMemory<byte>, ReadResult>? _loaded;

    /// <summary>Reads a key, unless it is neither in memory nor among the next announced ones.</summary>
    /// <param name="maxCached">How many keys may be cached if a batch is read from disk.</param>
    /// <param name="values">Where the copy of a cached string goes; null for the heap.</param>
    public bool TryRead(ReadOnlySpan<byte> key, int hash, int maxCached, ValueBuffer? values, out ReadResult result)
    {
        if (TryTake(key, out result) || source.TryReadFromMemory(key, hash, values, out result))
        {
            return true;
        }

        var keys = new List<ReadOnlyMemory<byte>>();
        while (keys.Count < BatchKeys && announced.MoveNext())
        {
            // The command has read the keys before this one.
            var storedKey = StoredKey.Encode(ns, announced.Current);
            if (keys.Count > 0 || key.SequenceEqual(storedKey.Span))
            {
                keys.Add(storedKey);
            }
        }

        if (keys.Count > 1)
        {
            _loaded ??= new(keys.Count, KeyComparer.Instance);
            _loaded.Clear();
            source.ReadMany(keys, maxCached, _loaded);
        }

        return TryTake(key, out result);
    }

    private bool TryTake(ReadOnlySpan<byte> key, out ReadResult result)
    {
        result = default;
        return _loaded is not null && _loaded.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out result);
    }
}
