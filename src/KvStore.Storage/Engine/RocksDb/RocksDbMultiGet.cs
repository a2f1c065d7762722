using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>Looks up many keys with RocksDB's <c>MultiGet</c>, which visits each file once for all of them.</summary>
/// <param name="keys">They must not change.</param>
internal sealed unsafe class RocksDbMultiGet(
    RocksDbDatabase database, ColumnFamily family, IReadOnlyList<ReadOnlyMemory<byte>> keys)
{
    // MultiGet waits for the disk key by key, so each thread gets a few keys.
    private const int KeysPerThread = 8;

    private readonly byte[]?[] _values = new byte[keys.Count][];

    /// <inheritdoc cref="IStorageEngine.GetMany"/>
    /// <param name="cacheOnlyOptions">Read options that do not allow disk reads.</param>
    /// <param name="options">Read options that do.</param>
    public byte[]?[] Run(nint cacheOnlyOptions, nint options)
    {
        using var lease = database.AcquireLease();

        // The Bloom filters rule out most keys that do not exist, which is all that a load of new keys asks for. The
        // first keys show whether it is worth trying that on this thread.
        int[] positions = [.. Enumerable.Range(0, keys.Count)];
        var sampleCount = Math.Min(KeysPerThread, keys.Count);
        var uncached = ReadCached(positions[..sampleCount], cacheOnlyOptions);
        var rest = positions[sampleCount..];
        uncached.AddRange(uncached.Count > sampleCount / 2 ? rest : ReadCached(rest, cacheOnlyOptions));

        var errors = new ConcurrentQueue<nint>();
        int[][] parts = [.. uncached.Chunk(KeysPerThread)];
        if (parts.Length > 0)
        {
            ReaderThreads.For(parts.Length, i => Read(parts[i], options, (_, error) => errors.Enqueue(error)));
        }

        errors.TryDequeue(out var first);
        Array.ForEach([.. errors], rocksdb_free);
        database.ThrowIfReadFailed(first);
        return _values;
    }

    // Returns the keys that need the disk.
    private List<int> ReadCached(int[] positions, nint options)
    {
        var uncached = new List<int>();
        Read(positions, options, (position, error) =>
        {
            rocksdb_free(error);
            uncached.Add(position);
        });
        return uncached;
    }

    private void Read(int[] positions, nint options, Action<int, nint> onError)
    {
        if (positions is [])
        {
            return;
        }

        var bytes = new byte[positions.Sum(position => keys[position].Length) + 1];
        var starts = new nint[positions.Length];
        var lengths = new nint[positions.Length];
        var slices = new nint[positions.Length];
        var errors = new nint[positions.Length];
        fixed (byte* start = bytes)
        {
            for (int i = 0, offset = 0; i < positions.Length; offset += (int)lengths[i++])
            {
                keys[positions[i]].Span.CopyTo(bytes.AsSpan(offset));
                (starts[i], lengths[i]) = ((nint)(start + offset), keys[positions[i]].Length);
            }

            var handle = database.GetFamily(family);
            rocksdb_batched_multi_get_cf(
                database.Handle, options, handle, positions.Length, starts, lengths, slices, errors, isSorted: 0);
        }

        try
        {
            for (var i = 0; i < positions.Length; i++)
            {
                _values[positions[i]] = CopyValue(slices[i]);
                if (errors[i] != 0)
                {
                    onError(positions[i], errors[i]);
                }
            }
        }
        finally
        {
            Array.ForEach(slices, rocksdb_pinnableslice_destroy);
        }
    }
}
