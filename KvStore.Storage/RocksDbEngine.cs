using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>The production engine: one RocksDB in one folder, every commit fsynced.</summary>
/// <remarks>Reads that go on when it is disposed keep it open until they end; those that come then fail.</remarks>
internal sealed unsafe class RocksDbEngine : IStorageEngine
{
    private const string Remedy =
        "stop the node and move its folder away: started with an empty folder, it gets everything back from the others.";

    // In the order of StorageFamily. RocksDB insists on its default family; nothing is kept there.
    private static readonly string[] Names = ["log", "state_a", "state_b", "meta", "default"];

    // The write-ahead log's files are used again: an fsync that need not write down that a file has grown takes a third
    // less CPU and time. All families leave memory together, or `meta`, which hardly ever fills a write buffer, would
    // keep every file. Larger buffers: fewer files, but entries land far apart in memory, and each costs more. With
    // another size on each node they do not all write files at once, while clients wait for a quorum. All families
    // share one block cache.
    private static readonly string OptionsText = $$"""
        create_if_missing=true; create_missing_column_families=true;
        wal_recovery_mode=kPointInTimeRecovery; recycle_log_file_num=2; atomic_flush=true; paranoid_checks=true;
        write_buffer_size={{Random.Shared.Next(6 << 20, 10 << 20)}};
        memtable_prefix_bloom_size_ratio=0.02; memtable_whole_key_filtering=true; level0_file_num_compaction_trigger=8;
        compression=kLZ4Compression; block_based_table_factory={block_cache=32M; filter_policy=bloomfilter:10:false};
        stats_dump_period_sec=0; info_log_level=WARN_LEVEL; keep_log_file_num=2
        """;

    // These never change, and live as long as the process.
    private static readonly nint Options = rocksdb_options_create();
    private static readonly nint Environment = rocksdb_envoptions_create();
    private static readonly nint Ingestions = rocksdb_ingestexternalfileoptions_create();
    private static readonly nint Reads = rocksdb_readoptions_create();
    private static readonly nint CachedReads = rocksdb_readoptions_create();
    private static readonly nint Scans = rocksdb_readoptions_create();
    private static readonly nint UnsyncedWrites = rocksdb_writeoptions_create();
    private static readonly nint SyncedWrites = rocksdb_writeoptions_create();

    private readonly nint _db;
    private readonly nint[] _families = new nint[Names.Length];
    private readonly OpenDatabase _open;
    private readonly string _incoming; // Where files are made that the database takes as they are.

    // Up to where the write-ahead log was on disk (DURABLE). In a file that is used again, a damaged record looks like
    // the torn end that a crash leaves, and RocksDB drops what follows either; but only what was never confirmed may
    // go.
    private readonly SafeFileHandle _synced;

    static RocksDbEngine()
    {
        rocksdb_get_options_from_string(Options, OptionsText, Options, out var error);
        ThrowOn(error);
        rocksdb_ingestexternalfileoptions_set_move_files(Ingestions, 1);
        rocksdb_writeoptions_set_sync(SyncedWrites, 1);
        rocksdb_readoptions_set_read_tier(CachedReads, value: 1); // What is in memory, and nothing else.
        rocksdb_readoptions_set_fill_cache(Scans, 0); // What is read once must not drive out what is read often.
    }

    /// <summary>
    /// Opens the database in <paramref name="directory"/>, making it when the folder is empty or absent.
    /// </summary>
    /// <exception cref="StorageException">It is open in another process, or damaged.</exception>
    /// <exception cref="IOException">The folder cannot be used.</exception>
    /// <exception cref="UnauthorizedAccessException">The same.</exception>
    public RocksDbEngine(string directory)
    {
        _incoming = Path.Combine(directory, "incoming");
        Directory.CreateDirectory(_incoming);
        // A process died before they were part of the database.
        Array.ForEach(Directory.GetFiles(_incoming), File.Delete);
        _db = rocksdb_open_column_families(
            Options, directory, Names.Length, Names, [.. Names.Select(_ => Options)], _families, out var error);
        _open = new OpenDatabase(_db, _families);
        if (ConsumeError(error) is { } message)
        {
            throw new StorageException(message.Contains("/LOCK", StringComparison.Ordinal)
                ? $"The database in '{directory}' is open in another process: stop that one first ({message})."
                : $"The database in '{directory}' cannot be opened: {message}. If the disk is full, make room. "
                    + $"If the database is damaged, {Remedy}");
        }

        _synced = File.OpenHandle(Path.Combine(directory, "synced"), FileMode.OpenOrCreate, FileAccess.ReadWrite);
        var synced = 0L;
        RandomAccess.Read(_synced, MemoryMarshal.AsBytes(new Span<long>(ref synced)), 0);
        if (rocksdb_get_latest_sequence_number(_db) < synced)
        {
            Dispose();
            throw new StorageException(
                $"The database in '{directory}' is damaged: it lacks the end of what was on disk. To mend that, {Remedy}");
        }
    }

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        ThrowOn(Get(family, key, Reads, out var value));
        return value;
    }

    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        var error = Get(family, key, CachedReads, out value);
        rocksdb_free(error); // It says that the disk would have to be read.
        return error == 0;
    }

    public IStorageView OpenView(ColumnFamily family, bool fillCache, bool cacheOnly)
    {
        var use = _open.Use();
        var options = cacheOnly ? CachedReads : fillCache ? Reads : Scans;
        return new View(rocksdb_create_iterator_cf(_db, options, _families[(int)family]), use, cacheOnly);
    }

    public IStorageBatch CreateBatch() => new Batch(_families);

    public IStorageBatch CreateSortedBatch(ColumnFamily family) => new SortedBatch(family, _incoming);

    public void Commit(IStorageBatch batch, bool sync)
    {
        if (batch is SortedBatch sorted)
        {
            var paths = sorted.Finish();
            rocksdb_ingest_external_file_cf(
                _db, _families[(int)sorted.Family], paths, paths.Length, Ingestions, out var fault);
            ThrowOn(fault);
            return;
        }

        rocksdb_write(_db, sync ? SyncedWrites : UnsyncedWrites, ((Batch)batch).Native, out var error);
        ThrowOn(error);
        if (sync)
        {
            var synced = rocksdb_get_latest_sequence_number(_db);
            RandomAccess.Write(_synced, MemoryMarshal.AsBytes(new ReadOnlySpan<long>(in synced)), 0);
        }
    }

    public void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end)
    {
        rocksdb_delete_file_in_range_cf(_db, _families[(int)family], default, 0, end, end.Length, out var error);
        ThrowOn(error);
    }

    public void Dispose()
    {
        _open.Dispose();
        _synced.Dispose();
    }

    private nint Get(ColumnFamily family, ReadOnlySpan<byte> key, nint options, out byte[]? value)
    {
        using var use = _open.Use();
        var slice = rocksdb_get_pinned_cf(_db, options, _families[(int)family], key, key.Length, out var error);
        value = slice == 0 ? null : Copy(rocksdb_pinnableslice_value(slice, out var length), length);
        rocksdb_pinnableslice_destroy(slice);
        return error;
    }

    private static byte[] Copy(byte* bytes, nint length) => new ReadOnlySpan<byte>(bytes, (int)length).ToArray();

    private static void ThrowOn(nint error)
    {
        if (ConsumeError(error) is { } message)
        {
            throw new StorageException($"The database failed: {message}. If it is damaged, {Remedy}");
        }
    }

    // Closes the database when nobody uses it any more.
    private sealed class OpenDatabase(nint db, nint[] families) : SafeHandle(db, ownsHandle: true)
    {
        public override bool IsInvalid => handle == 0;

        /// <exception cref="StorageException">It is closed.</exception>
        public Use Use()
        {
            var isUsed = false;
            try
            {
                DangerousAddRef(ref isUsed);
            }
            catch (ObjectDisposedException e)
            {
                throw new StorageException("The database is closed: the node is stopping.", e);
            }

            return new Use(this);
        }

        protected override bool ReleaseHandle()
        {
            Array.ForEach(families, rocksdb_column_family_handle_destroy);
            rocksdb_close(handle);
            return true;
        }
    }

    private readonly struct Use(OpenDatabase database) : IDisposable
    {
        public void Dispose() => database.DangerousRelease();
    }

    private sealed class Batch(nint[] families) : IStorageBatch
    {
        public nint Native { get; } = rocksdb_writebatch_create();

        public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
            rocksdb_writebatch_put_cf(Native, families[(int)family], key, key.Length, value, value.Length);

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> key) =>
            rocksdb_writebatch_delete_cf(Native, families[(int)family], key, key.Length);

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) =>
            rocksdb_writebatch_delete_range_cf(Native, families[(int)family], from, from.Length, end, end.Length);

        public void Dispose() => rocksdb_writebatch_destroy(Native);
    }

    // Rows as files of the database. What comes with new collections stands behind that of older ones, so elements have
    // a file of their own: as a rule it lies beside all others, and is never merged with them.
    private sealed class SortedBatch(ColumnFamily family, string directory) : IStorageBatch
    {
        private readonly List<string> _paths = [];
        private nint _writer;
        private bool _isOfElements;

        public ColumnFamily Family => family;

        public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
        {
            rocksdb_sstfilewriter_put(WriterFor(key), key, key.Length, value, value.Length, out var error);
            ThrowOn(error);
        }

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> key)
        {
            rocksdb_sstfilewriter_delete(WriterFor(key), key, key.Length, out var error);
            ThrowOn(error);
        }

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) =>
            throw new NotSupportedException();

        public string[] Finish()
        {
            if (_writer != 0)
            {
                rocksdb_sstfilewriter_finish(_writer, out var error);
                ThrowOn(error);
                Close();
            }

            return [.. _paths];
        }

        public void Dispose()
        {
            Close();
            _paths.ForEach(File.Delete); // If the database has not taken them.
        }

        private void Close()
        {
            if (_writer != 0)
            {
                rocksdb_sstfilewriter_destroy(_writer);
                _writer = 0;
            }
        }

        private nint WriterFor(ReadOnlySpan<byte> key)
        {
            if (_writer == 0 || ElementRow.IsElementKey(key) != _isOfElements)
            {
                Finish();
                _isOfElements = ElementRow.IsElementKey(key);
                _paths.Add(Path.Combine(directory, Guid.NewGuid().ToString()));
                _writer = rocksdb_sstfilewriter_create(Environment, Options);
                rocksdb_sstfilewriter_open(_writer, _paths[^1], out var error);
                ThrowOn(error);
            }

            return _writer;
        }
    }

    // An iterator sees the database as it was when it was made.
    private sealed class View(nint iterator, Use use, bool cacheOnly) : IStorageView
    {
        private ReadOnlySpan<byte> Key => new(rocksdb_iter_key(iterator, out var length), (int)length);

        private ReadOnlySpan<byte> Value => new(rocksdb_iter_value(iterator, out var length), (int)length);

        public IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from, int maxValueBytes)
        {
            for (rocksdb_iter_seek(iterator, from.Span, from.Length); IsAtRow(); rocksdb_iter_next(iterator))
            {
                yield return Read(maxValueBytes);
            }
        }

        public IEnumerable<(byte[] Key, byte[] Value)> RowsBefore(ReadOnlyMemory<byte> end)
        {
            for (rocksdb_iter_seek_for_prev(iterator, end.Span, end.Length); IsAtRow(); rocksdb_iter_prev(iterator))
            {
                if (Read() is var row && !row.Key.AsSpan().SequenceEqual(end.Span))
                {
                    yield return row;
                }
            }
        }

        public byte[]? Visit(ReadOnlySpan<byte> from, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit)
        {
            rocksdb_iter_seek(iterator, from, from.Length);
            for (var isWanted = true; isWanted && IsAtRow(); rocksdb_iter_next(iterator))
            {
                isWanted = visit(Key, Value);
            }

            return IsAtRow() ? Key.ToArray() : null;
        }

        public void Dispose()
        {
            rocksdb_iter_destroy(iterator);
            use.Dispose();
        }

        // After an I/O error it looks like one at the end; a read must not take one for the other.
        private bool IsAtRow()
        {
            if (rocksdb_iter_valid(iterator) != 0)
            {
                return true;
            }

            rocksdb_iter_get_error(iterator, out var error);
            if (cacheOnly && error != 0)
            {
                rocksdb_free(error);
                throw new OffloadRequiredException();
            }

            ThrowOn(error);
            return false;
        }

        private (byte[] Key, byte[] Value) Read(int maxValueBytes = int.MaxValue) =>
            (Key.ToArray(), Copy(rocksdb_iter_value(iterator, out var length), Math.Min(length, maxValueBytes)));
    }
}
