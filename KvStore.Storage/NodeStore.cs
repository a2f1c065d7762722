using System.Text.Json.Serialization;

namespace KvStore.Storage;

/// <summary>
/// What a node keeps: the log, one row for each batch, the bytes as they came; behind it the state, the newest version
/// of each key up to *applied*; and in memory what is newer. The loop changes it; any thread reads
/// <see cref="Visible"/> and <see cref="LogTail"/>.
/// </summary>
internal sealed partial class NodeStore : IDisposable
{
    private static readonly byte[] StoreRow = "store"u8.ToArray();
    private static readonly byte[] RaftRow = "raft"u8.ToArray();
    private static readonly byte[] AppliedRow = "applied"u8.ToArray();
    // Up to here the state may have rows beyond *applied*.
    private static readonly byte[] ApplyingRow = "applying"u8.ToArray();
    private static readonly byte[] ActiveRow = "active"u8.ToArray();
    private static readonly byte[] KeysRow = "key/"u8.ToArray(); // And the index.
    // Keys are UTF-8, which lacks this byte.
    private static readonly byte[] AboveAll = [.. Enumerable.Repeat((byte)0xFF, 1100)];

    private readonly IStorageEngine _engine;
    private readonly Random _random;
    private readonly TruncatedEntryArchive? _archive;
    private IStorageBatch? _pending; // What the next Commit makes durable.
    private volatile View _view; // What readers take, as a whole.
    private View? _incoming; // A snapshot that takes its place with the next Commit.
    private volatile bool _hasExpiryRows; // Whether values in the state end.

    private NodeStore(IStorageEngine engine, string storeId, Random random, TruncatedEntryArchive? archive)
    {
        _engine = engine;
        StoreId = storeId;
        _random = random;
        _archive = archive;
        Visible = new KeySource(this, includeHidden: false);
        LogTail = new KeySource(this, includeHidden: true);
        Saved = LoadSaved();
        AppliedIndex =
            DurableIndex = Meta(AppliedRow) is { } applied ? BinaryPrimitives.ReadInt64BigEndian(applied) : 0;
        _view = CreateView(AppliedIndex, Meta(ActiveRow) is [1] ? ColumnFamily.StateB : ColumnFamily.StateA);
        using (var state = engine.OpenView(_view.Active))
        {
            _hasExpiryRows = ReadExpiryRows(state).Any();
            Changes.ObserveType(
                state.Rows(ElementRow.GetRange(ElementRow.UsersId).End).Any() ? DataType.Hash : DataType.String);
        }

        using (var meta = engine.OpenView(ColumnFamily.Meta))
        {
            foreach (var (_, row) in meta.Rows(KeysRow).TakeWhile(row => row.Key.AsSpan().StartsWith(KeysRow)))
            {
                Idempotency.Apply(IdempotencyRow.Parser.ParseFrom(row));
            }
        }

        Bounds = LoadLog();
        for (var applying = Meta(ApplyingRow) is { } begun ? BinaryPrimitives.ReadInt64BigEndian(begun) : 0;
            applying > AppliedIndex;)
        {
            Apply(applying, int.MaxValue); // The process died on the way there.
            Bounds = Bounds with { AppliedIndex = AppliedIndex };
        }

        Clear(Inactive); // A snapshot that was not finished, or the state that one has replaced.

        byte[]? Meta(byte[] name) => engine.Get(ColumnFamily.Meta, name);
    }

    /// <summary>Made with the store: an empty disk gets another one.</summary>
    public string StoreId { get; private set; }

    /// <summary>What the core saved last.</summary>
    public HardState Saved { get; private set => (field, Terms) = (value, LogTerms.From(value.Terms)); }

    /// <summary>Where the terms began, of all that is on disk; any thread.</summary>
    public LogTerms Terms { get; private set; } = LogTerms.Empty;

    /// <summary>What was in the log when it was opened.</summary>
    public LogBounds Bounds { get; }

    /// <summary>Up to here the state holds everything.</summary>
    public long AppliedIndex { get; private set; }

    /// <summary>Up to here it does so on disk.</summary>
    public long DurableIndex { get; private set; }

    public long LastIndex => Unapplied.LastIndex;

    /// <summary>How many keys are gone since the start because their values have ended; any thread.</summary>
    public long ExpiredKeyCount { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Which entry an idempotency key stands for.</summary>
    public IdempotencyKeys Idempotency { get; } = new();

    /// <summary>Which keys have changed, shown or not; any thread.</summary>
    public KeyChangeTracker Changes { get; } = new();

    /// <summary>
    /// Told on the loop of each entry once it is shown, and with null when anything may have changed.
    /// </summary>
    public Action<Entry?>? OnVisible { get; set; }

    // The loop's own view: it sees a snapshot before it is on disk.
    private View Latest => _incoming ?? _view;

    private UnappliedEntries Unapplied => Latest.Newer;

    private IStorageBatch Pending => _pending ??= _engine.CreateBatch();

    private ColumnFamily Inactive => _view.Active == ColumnFamily.StateA ? ColumnFamily.StateB : ColumnFamily.StateA;

    /// <summary>Opens the store in a folder, or makes one there.</summary>
    /// <param name="nodeId">Whose it is; null for whoever's.</param>
    /// <exception cref="StorageException">
    /// It is damaged, in use, or another node's; the message says what to do.
    /// </exception>
    public static NodeStore Open(string directory, string? nodeId)
    {
        var engine = new RocksDbEngine(Path.Combine(directory, "db"));
        try
        {
            return Open(engine, nodeId, Random.Shared, new TruncatedEntryArchive(Path.Combine(directory, "cut")));
        }
        catch
        {
            engine.Dispose();
            throw;
        }
    }

    /// <summary>Opens the store that an engine holds, or makes one there.</summary>
    /// <param name="random">Makes ids; any thread may use it.</param>
    /// <param name="archive">Where entries are saved that a new leader lacks; null for nowhere.</param>
    /// <inheritdoc cref="Open(string, string?)"/>
    public static NodeStore Open(
        IStorageEngine engine, string? nodeId, Random random, TruncatedEntryArchive? archive = null)
    {
        var row = engine.Get(ColumnFamily.Meta, StoreRow);
        var owner = row is null
            ? new StoreOwner { StoreId = random.GetHexString(32, lowercase: true) }
            : StoreOwner.Parser.ParseFrom(row);
        if (nodeId is not null && owner.NodeId.Length > 0 && owner.NodeId != nodeId)
        {
            throw new StorageException(
                $"The store belongs to node '{owner.NodeId}', and NODE_ID is '{nodeId}'. "
                + $"Set NODE_ID={owner.NodeId}, or give this node a DATA_DIR of its own.");
        }

        // It writes nothing before it knows that it can read all.
        var store = new NodeStore(engine, owner.StoreId, random, archive);
        if (owner.NodeId.Length == 0)
        {
            // A new store, or a restored snapshot, which is whose who starts with it.
            owner.NodeId = nodeId ?? "";
            using var batch = engine.CreateBatch();
            batch.Put(ColumnFamily.Meta, StoreRow, owner.ToByteArray());
            engine.Commit(batch);
        }

        return store;
    }

    /// <summary>The disk counts as another one with the next <see cref="Commit"/>.</summary>
    public void SetStoreId(string storeId)
    {
        var owner = StoreOwner.Parser.ParseFrom(_engine.Get(ColumnFamily.Meta, StoreRow));
        StoreId = owner.StoreId = storeId;
        Pending.Put(ColumnFamily.Meta, StoreRow, owner.ToByteArray());
    }

    /// <summary>Makes durable what was appended, cut and installed since the last call, with one fsync.</summary>
    /// <param name="sync">Always, but for a mistake.</param>
    /// <returns>False when there was nothing.</returns>
    /// <exception cref="StorageException">Nobody knows what is on disk now: the process must end.</exception>
    public bool Commit(HardState? saved, bool sync = true)
    {
        if (saved is not null)
        {
            Save(saved);
        }

        if (_pending is null)
        {
            return false;
        }

        _engine.Commit(_pending, sync);
        DurableIndex = AppliedIndex;
        _pending.Dispose();
        _pending = null;
        if (_incoming is not null)
        {
            Changes.BeginChangeAll();
            _view = _incoming; // Readers see the old state until here, and the new one from here on.
            _incoming = null;
            Changes.EndChange();
            OnVisible?.Invoke(null);
            Clear(Inactive);
        }

        return true;
    }

    public void MakeVisible(long index)
    {
        if (Unapplied.GetEntry(index) is { } entry)
        {
            Changes.BeginChange(entry);
            Unapplied.MakeVisible(index);
            Changes.EndChange();
            OnVisible?.Invoke(entry);
        }
    }

    /// <summary>
    /// Some keys whose values have ended and are still in the log and in the state. It reads the disk; any one thread.
    /// </summary>
    public List<byte[]> FindExpired(long nowMs, int maxCount)
    {
        var expired = new List<byte[]>();
        var replaced = new List<byte[]>();
        var active = _view.Active;
        using var state = _engine.OpenView(active);
        foreach (var (atMs, key) in _hasExpiryRows
            ? ReadExpiryRows(state).TakeWhile(end => end.AtMs <= nowMs && expired.Count < maxCount)
            : [])
        {
            if (!(_engine.Get(active, key) is { } row && StateRow.Decode(key, row).NextExpiryMs == atMs))
            {
                replaced.Add(CreateExpiryKey(atMs, key)); // The key has another value by now, or none.
            }
            else if (LogTail.Read(key) is { Value: { } value } found
                && new StateRow(
                    key,
                    found.Position.Index,
                    value,
                    found.ExpiresAtMs,
                    found.Type).NextExpiryMs is > 0 and var nextMs && nextMs <= nowMs)
            {
                expired.Add(key);
            }
        }

        if (replaced.Count > 0)
        {
            using var batch = _engine.CreateBatch();
            replaced.ForEach(row => batch.Delete(active, row));
            _engine.Commit(batch, sync: false);
        }

        return expired;
    }

    public void Dispose()
    {
        _pending?.Dispose();
        DropIncomingRows();
        _engine.Dispose();
    }

    private View CreateView(long appliedIndex, ColumnFamily active) =>
        new(new UnappliedEntries(appliedIndex), active, new RowCache(Changes));

    private void ApplyIdempotency(IStorageBatch batch, IdempotencyRow row)
    {
        batch.Put(ColumnFamily.Meta, KeyOf(row), row.ToByteArray());
        if (Idempotency.Apply(row) is { } oldest)
        {
            batch.Delete(ColumnFamily.Meta, KeyOf(oldest));
        }

        static byte[] KeyOf(IdempotencyRow row) => [.. KeysRow, .. BigEndian(row.Index)];
    }

    // The state has a row for each value that ends, so that whoever leads finds those whose time has come.
    private static IEnumerable<(long AtMs, byte[] Key)> ReadExpiryRows(IStorageView state) =>
        state.Rows().TakeWhile(row => row.Key[0] == 0)
            .Select(row => (BinaryPrimitives.ReadInt64BigEndian(row.Key.AsSpan(1)), row.Key[(1 + sizeof(long))..]));

    // No key begins with 0.
    private static byte[] CreateExpiryKey(long atMs, ReadOnlySpan<byte> key) => [0, .. BigEndian(atMs), .. key];

    private static byte[] BigEndian(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }

    private void Clear(ColumnFamily family)
    {
        using var rows = _engine.OpenView(family);
        if (!rows.Rows().Any())
        {
            return; // The engine would merge the deletion with the files that come next, and so write them again.
        }

        using var batch = _engine.CreateBatch();
        batch.DeleteRange(family, [], AboveAll);
        _engine.Commit(batch, sync: false);
    }

    // Rule 16.
    private static void RequireReadable(int format, string what)
    {
        if (format > FormatVersions.Latest)
        {
            throw new StorageException(
                $"{what} has format {format}, and this version reads up to {FormatVersions.Latest}: a newer version has written it. Start that one.");
        }
    }

    private static StorageException Damaged(string what) =>
        new($"The store is damaged: {what}. Stop the node and move its DATA_DIR away: "
            + "started with an empty one, it gets everything back from the others.");
}

/// <summary>What the core saves, as JSON.</summary>
[JsonSerializable(typeof(HardState))]
internal sealed partial class StoreJsonContext : JsonSerializerContext;
