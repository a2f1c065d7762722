using System.Text.Json.Serialization;

namespace KvStore.Storage;

/// <summary>
/// What a node keeps: the log, one row for each batch, the bytes as they came; behind it the state, the newest version of each
/// key up to *applied*; and in memory what is newer. The loop changes it; any thread reads <see cref="Shown"/> and <see cref="Newest"/>.
/// </summary>
internal sealed partial class NodeStore : IDisposable
{
    private static readonly byte[] StoreRow = "store"u8.ToArray();
    private static readonly byte[] RaftRow = "raft"u8.ToArray();
    private static readonly byte[] AppliedRow = "applied"u8.ToArray();
    private static readonly byte[] ApplyingRow = "applying"u8.ToArray(); // Up to here the state may have rows beyond *applied*.
    private static readonly byte[] ActiveRow = "active"u8.ToArray();
    private static readonly byte[] KeysRow = "key/"u8.ToArray(); // And the index.
    private static readonly byte[] AboveAll = [.. Enumerable.Repeat((byte)0xFF, 1100)]; // Keys are UTF-8, which lacks this byte.

    private readonly IStorageEngine _engine;
    private readonly Random _random;
    private readonly CutFiles? _cuts;
    private IStorageBatch? _pending; // What the next Commit makes durable.
    private volatile View _view; // What readers take, as a whole.
    private View? _incoming; // A snapshot that takes its place with the next Commit.
    private volatile bool _hasEnds; // Whether values in the state end.

    private NodeStore(IStorageEngine engine, string storeId, Random random, CutFiles? cuts)
    {
        (_engine, StoreId, _random, _cuts) = (engine, storeId, random, cuts);
        (Shown, Newest) = (new KeySource(this, isNewest: false), new KeySource(this, isNewest: true));
        Saved = LoadSaved();
        AppliedIndex = DurableIndex = Meta(AppliedRow) is { } applied ? BinaryPrimitives.ReadInt64BigEndian(applied) : 0;
        _view = ViewOf(AppliedIndex, Meta(ActiveRow) is [1] ? StorageFamily.StateB : StorageFamily.StateA);
        using (var state = engine.OpenView(_view.Active))
        {
            _hasEnds = EndsIn(state).Any();
            Changes.Note(state.Rows(ElementRow.RangeOf(ElementRow.UsersId).End).Any() ? ValueKind.Hash : ValueKind.String);
        }

        using (var meta = engine.OpenView(StorageFamily.Meta))
        {
            foreach (var (_, row) in meta.Rows(KeysRow).TakeWhile(row => row.Key.AsSpan().StartsWith(KeysRow)))
            {
                Idempotency.Apply(IdempotencyRow.Parser.ParseFrom(row));
            }
        }

        Bounds = LoadLog();
        for (var applying = Meta(ApplyingRow) is { } begun ? BinaryPrimitives.ReadInt64BigEndian(begun) : 0; applying > AppliedIndex;)
        {
            Apply(applying, int.MaxValue); // The process died on the way there.
            Bounds = Bounds with { AppliedIndex = AppliedIndex };
        }

        Clear(Inactive); // A snapshot that was not finished, or the state that one has replaced.

        byte[]? Meta(byte[] name) => engine.Get(StorageFamily.Meta, name);
    }

    /// <summary>Made with the store: an empty disk gets another one.</summary>
    public string StoreId { get; private set; }

    /// <summary>What the core saved last.</summary>
    public SavedState Saved { get; private set => (field, Terms) = (value, LogTerms.From(value.Terms)); }

    /// <summary>Where the terms began, of all that is on disk; any thread.</summary>
    public LogTerms Terms { get; private set; } = LogTerms.Empty;

    /// <summary>What was in the log when it was opened.</summary>
    public LogBounds Bounds { get; }

    /// <summary>Up to here the state holds everything.</summary>
    public long AppliedIndex { get; private set; }

    /// <summary>Up to here it does so on disk.</summary>
    public long DurableIndex { get; private set; }

    public long LastIndex => Newer.LastIndex;

    /// <summary>How many keys are gone since the start because their values have ended; any thread.</summary>
    public long EndedValues { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Which entry an idempotency key stands for.</summary>
    public IdempotencyKeys Idempotency { get; } = new();

    /// <summary>Which keys have changed, shown or not; any thread.</summary>
    public KeyChanges Changes { get; } = new();

    /// <summary>Told on the loop of each entry once it is shown, and with null when anything may have changed.</summary>
    public Action<Entry?>? WhenShown { get; set; }

    // The loop's own view: it sees a snapshot before it is on disk.
    private View Latest => _incoming ?? _view;

    private NewerVersions Newer => Latest.Newer;

    private IStorageBatch Pending => _pending ??= _engine.CreateBatch();

    private StorageFamily Inactive => _view.Active == StorageFamily.StateA ? StorageFamily.StateB : StorageFamily.StateA;

    /// <summary>Opens the store in a folder, or makes one there.</summary>
    /// <param name="nodeId">Whose it is; null for whoever's.</param>
    /// <exception cref="StorageException">It is damaged, in use, or another node's; the message says what to do.</exception>
    public static NodeStore Open(string directory, string? nodeId)
    {
        var engine = new RocksDbEngine(Path.Combine(directory, "db"));
        try
        {
            return Open(engine, nodeId, Random.Shared, new CutFiles(Path.Combine(directory, "cut")));
        }
        catch
        {
            engine.Dispose();
            throw;
        }
    }

    /// <summary>Opens the store that an engine holds, or makes one there.</summary>
    /// <param name="random">Makes ids; any thread may use it.</param>
    /// <param name="cuts">Where entries are saved that a new leader lacks; null for nowhere.</param>
    /// <inheritdoc cref="Open(string, string?)"/>
    public static NodeStore Open(IStorageEngine engine, string? nodeId, Random random, CutFiles? cuts = null)
    {
        var row = engine.Get(StorageFamily.Meta, StoreRow);
        var owner = row is null ? new StoreOwner { StoreId = random.GetHexString(32, lowercase: true) } : StoreOwner.Parser.ParseFrom(row);
        if (nodeId is not null && owner.NodeId.Length > 0 && owner.NodeId != nodeId)
        {
            throw new StorageException(
                $"The store belongs to node '{owner.NodeId}', and NODE_ID is '{nodeId}'. "
                + $"Set NODE_ID={owner.NodeId}, or give this node a DATA_DIR of its own.");
        }

        var store = new NodeStore(engine, owner.StoreId, random, cuts); // It writes nothing before it knows that it can read all.
        if (owner.NodeId.Length == 0)
        {
            // A new store, or a restored snapshot, which is whose who starts with it.
            owner.NodeId = nodeId ?? "";
            using var batch = engine.CreateBatch();
            batch.Put(StorageFamily.Meta, StoreRow, owner.ToByteArray());
            engine.Commit(batch);
        }

        return store;
    }

    /// <summary>The disk counts as another one with the next <see cref="Commit"/>.</summary>
    public void Rename(string storeId)
    {
        var owner = StoreOwner.Parser.ParseFrom(_engine.Get(StorageFamily.Meta, StoreRow));
        StoreId = owner.StoreId = storeId;
        Pending.Put(StorageFamily.Meta, StoreRow, owner.ToByteArray());
    }

    /// <summary>Makes durable what was appended, cut and installed since the last call, with one fsync.</summary>
    /// <param name="isSynced">Always, but for a mistake.</param>
    /// <returns>False when there was nothing.</returns>
    /// <exception cref="StorageException">Nobody knows what is on disk now: the process must end.</exception>
    public bool Commit(SavedState? saved, bool isSynced = true)
    {
        if (saved is not null)
        {
            Save(saved);
        }

        if (_pending is null)
        {
            return false;
        }

        _engine.Commit(_pending, isSynced);
        DurableIndex = AppliedIndex;
        _pending.Dispose();
        _pending = null;
        if (_incoming is not null)
        {
            Changes.BeginAll();
            _view = _incoming; // Readers see the old state until here, and the new one from here on.
            _incoming = null;
            Changes.End();
            WhenShown?.Invoke(null);
            Clear(Inactive);
        }

        return true;
    }

    public void Show(long index)
    {
        if (Newer.At(index) is { } entry)
        {
            Changes.Begin(entry);
            Newer.Show(index);
            Changes.End();
            WhenShown?.Invoke(entry);
        }
    }

    /// <summary>Some keys whose values have ended and are still in the log and in the state. It reads the disk; any one thread.</summary>
    public List<byte[]> FindExpired(long nowMs, int countMax)
    {
        var (expired, replaced, active) = (new List<byte[]>(), new List<byte[]>(), _view.Active);
        using var state = _engine.OpenView(active);
        foreach (var (atMs, key) in _hasEnds ? EndsIn(state).TakeWhile(end => end.AtMs <= nowMs && expired.Count < countMax) : [])
        {
            if (!(_engine.Get(active, key) is { } row && StateRow.Decode(key, row).NextEndMs == atMs))
            {
                replaced.Add(EndRowOf(atMs, key)); // The key has another value by now, or none.
            }
            else if (Newest.Read(key) is { Value: { } value } found
                && new StateRow(key, found.At.Index, value, found.ExpiresAtMs, found.Kind).NextEndMs is > 0 and var nextMs && nextMs <= nowMs)
            {
                expired.Add(key);
            }
        }

        if (replaced.Count > 0)
        {
            using var batch = _engine.CreateBatch();
            replaced.ForEach(row => batch.Delete(active, row));
            _engine.Commit(batch, isSynced: false);
        }

        return expired;
    }

    public void Dispose()
    {
        _pending?.Dispose();
        DropIncomingRows();
        _engine.Dispose();
    }

    private View ViewOf(long appliedIndex, StorageFamily active) => new(new NewerVersions(appliedIndex), active, new RecentRows(Changes));

    private void ApplyIdempotency(IStorageBatch batch, IdempotencyRow row)
    {
        batch.Put(StorageFamily.Meta, KeyOf(row), row.ToByteArray());
        if (Idempotency.Apply(row) is { } oldest)
        {
            batch.Delete(StorageFamily.Meta, KeyOf(oldest));
        }

        static byte[] KeyOf(IdempotencyRow row) => [.. KeysRow, .. BigEndian(row.Index)];
    }

    // The state has a row for each value that ends, so that whoever leads finds those whose time has come.
    private static IEnumerable<(long AtMs, byte[] Key)> EndsIn(IStorageView state) => state.Rows().TakeWhile(row => row.Key[0] == 0)
        .Select(row => (BinaryPrimitives.ReadInt64BigEndian(row.Key.AsSpan(1)), row.Key[(1 + sizeof(long))..]));

    private static byte[] EndRowOf(long atMs, ReadOnlySpan<byte> key) => [0, .. BigEndian(atMs), .. key]; // No key begins with 0.

    private static byte[] BigEndian(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }

    private void Clear(StorageFamily family)
    {
        using var rows = _engine.OpenView(family);
        if (!rows.Rows().Any())
        {
            return; // The engine would merge the deletion with the files that come next, and so write them again.
        }

        using var batch = _engine.CreateBatch();
        batch.DeleteRange(family, [], AboveAll);
        _engine.Commit(batch, isSynced: false);
    }

    // Rule 16.
    private static void RequireReadable(int format, string what)
    {
        if (format > Formats.Newest)
        {
            throw new StorageException(
                $"{what} has format {format}, and this version reads up to {Formats.Newest}: a newer version has written it. Start that one.");
        }
    }

    private static StorageException Damaged(string what) =>
        new($"The store is damaged: {what}. Stop the node and move its DATA_DIR away: "
            + "started with an empty one, it gets everything back from the others.");
}

/// <summary>What the core saves, as JSON.</summary>
[JsonSerializable(typeof(SavedState))]
internal sealed partial class StoreJson : JsonSerializerContext;
