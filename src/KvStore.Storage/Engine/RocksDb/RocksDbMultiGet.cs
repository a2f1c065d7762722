using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>Looks up many keys with RocksDB's <c>MultiGet</c>, which visits each file once for all of them.</summary>
/// <param name="options">
/// They must allow disk reads. A cache-only <c>MultiGet</c> does not reliably report the keys that need the disk.
/// </param>
/// <param name="keys">They must not change.</param>
internal sealed unsafe class RocksDbMultiGet(
    RocksDbDatabase database, nint options, ColumnFamily family, IReadOnlyList<ReadOnlyMemory<byte>> keys)
{
    // MultiGet waits for the disk key by key, so each thread gets a few keys.
    private const int KeysPerThread = 8;

    private readonly byte[]?[] _values = new byte[keys.Count][];
    private readonly nint[] _errors = new nint[keys.Count];

    /// <inheritdoc cref="IStorageEngine.GetMany"/>
    /// <param name="isParallel">Whether other threads help, which pays off if most keys need the disk.</param>
    public byte[]?[] Run(bool isParallel)
    {
        using var lease = database.AcquireLease();
        var partKeys = isParallel ? KeysPerThread : keys.Count;
        if (keys.Count > 0)
        {
            var partCount = (keys.Count + partKeys - 1) / partKeys;
            ReaderThreads.For(partCount, i => Read(i * partKeys, Math.Min(partKeys, keys.Count - (i * partKeys))));
        }

        var first = Array.Find(_errors, static error => error != 0);
        Array.ForEach(Array.FindAll(_errors, error => error != 0 && error != first), rocksdb_free);
        database.ThrowIfReadFailed(first);
        return _values;
    }

    private void Read(int first, int count)
    {
        var bytes = new byte[keys.Skip(first).Take(count).Sum(static key => key.Length) + 1];
        var starts = new nint[count];
        var lengths = new nint[count];
        var slices = new nint[count];
        fixed (byte* start = bytes)
        fixed (nint* errors = &_errors[first])
        {
            for (int i = 0, offset = 0; i < count; offset += (int)lengths[i++])
            {
                keys[first + i].Span.CopyTo(bytes.AsSpan(offset));
                (starts[i], lengths[i]) = ((nint)(start + offset), keys[first + i].Length);
            }

            rocksdb_batched_multi_get_cf(
                database.Handle, options, database.GetFamily(family), count, starts, lengths, slices, errors, 0);
        }

        try
        {
            for (var i = 0; i < count; i++)
            {
                _values[first + i] = CopyValue(slices[i]);
            }
        }
        finally
        {
            Array.ForEach(slices, rocksdb_pinnableslice_destroy);
        }
    }
}
