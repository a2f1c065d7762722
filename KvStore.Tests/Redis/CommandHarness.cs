using System.Buffers;
using Google.Protobuf;
using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Redis;

/// <summary>Executes Redis commands on an in-memory store the way a leader does, but without a cluster.</summary>
/// <remarks>
/// At random, writes are logged in the packed form and applied to the state machine, so tests read from unapplied log
/// entries, from the state machine, and from a mix of both. With most seeds the cache is so small that it evicts all
/// the time.
/// </remarks>
internal sealed class CommandHarness : IDisposable
{
    private const int MaxKeysPerSweep = 1_000;

    // The largest holds the data of most tests. One of the default size allocates megabytes even for a single key.
    private static readonly long[] CacheBytesBySeed = [32 << 10, 1 << 10, 2 << 20];

    private readonly MemoryDisk _disk;
    private readonly Random _random;
    private readonly List<Publication> _notifications = [];
    private readonly HashSet<ReadOnlyMemory<byte>> _elementKeys = new(KeyComparer.Instance);
    private readonly ExpiryCursor _expiryCursor = new();
    private NodeStore _store;
    private Transaction? _idleTransaction; // It is reused, as on the replication loop.
    private long _cacheBytes;

    /// <summary>Creates an empty store, or opens an existing one.</summary>
    /// <param name="seed">Determines when writes are packed and applied, and the size of the cache.</param>
    /// <param name="cacheBytes">The size of the cache, for a test that depends on it.</param>
    /// <param name="disk">The disk of an existing store.</param>
    /// <param name="format">The cluster's format.</param>
    public CommandHarness(
        int seed = 1, long? cacheBytes = null, MemoryDisk? disk = null, int format = FormatVersions.Latest)
    {
        _disk = disk ?? new MemoryDisk();
        _random = new Random(seed);
        _cacheBytes = cacheBytes ?? CacheBytesBySeed[seed % CacheBytesBySeed.Length];
        _store = OpenStore();
        _store.Commit(new HardState(Format: format) { Terms = [new TermStart(1, 1)] });
    }

    /// <summary>The cluster time in milliseconds. It advances only when a test sets it.</summary>
    public long NowMs { get; set; } = 1_000_000_000;

    /// <summary>The database in which the next command starts. <c>SELECT</c> changes it.</summary>
    public int Database { get; set; }

    /// <summary>The rows that the last command wrote or deleted.</summary>
    public IReadOnlyCollection<StateRow> Changes => [.. LastEntry?.GetRows() ?? []];

    /// <summary>The log entry of the last command, or null if it wrote nothing.</summary>
    public Entry? LastEntry { get; private set; }

    /// <summary>Whether the quota applies to the last command.</summary>
    public bool GrowsData { get; private set; }

    /// <summary>The encoded size of <see cref="LastEntry"/>, or 0 if there is none.</summary>
    public int EntryBytes => LastEntry?.CalculateSize() ?? 0;

    /// <summary>
    /// The cost of the last command; see <see cref="ExecutionBudget.Steps"/>. It includes the rows loaded from disk,
    /// and so depends on the size of the cache.
    /// </summary>
    public long Steps { get; private set; }

    /// <summary>The number of rows that the last command looked up or scanned, whether cached or not.</summary>
    public long RowsRead { get; private set; }

    /// <summary>How much of its read limit the last command left unused.</summary>
    public long RemainingReadBytes { get; private set; }

    /// <summary>The number of rows that the last command loaded from disk into the cache.</summary>
    public long RowsLoaded { get; private set; }

    /// <summary>What the last command allocated to execute and to create its entry.</summary>
    public long AllocatedBytes { get; private set; }

    /// <summary>The number of rows that the last command read, loaded or wrote.</summary>
    public long RowsTouched => RowsRead + RowsLoaded + Changes.Count;

    /// <summary>Whether commands are executed without logging their writes, so that the data stays as it is.</summary>
    public bool DiscardsWrites { get; set; }

    /// <summary>Ends a script that has cost more. CPU time counts too, so a busy machine gets there sooner.</summary>
    public long MaxScriptSteps { get; init; } = 1_000_000;

    /// <summary>The store, until <see cref="Reopen"/> replaces it.</summary>
    public NodeStore Store => _store;

    public CacheUsage CacheUsage => _store.State.CacheUsage;

    /// <summary>Runs a <see cref="ReplyTable"/> with several seeds, and asserts every reply.</summary>
    public static void AssertReplies(string subject, string table)
    {
        var rows = ReplyTable.Parse(table).ToList();
        for (var seed = 1; seed <= 3; seed++)
        {
            using var store = new CommandHarness(seed);
            foreach (var (command, expected) in rows)
            {
                var actual = store.Run(RedisClient.SplitArguments(command));
                if (actual != expected)
                {
                    Assert.Equal($"{subject}: {command} → {expected}", $"{subject}: {command} → {actual}");
                }
            }

            store.AssertSizes();
        }
    }

    /// <summary>Returns a reply in RESP2, with a space in place of every CRLF.</summary>
    public static string Format(Reply reply)
    {
        var output = new ArrayBufferWriter<byte>();
        reply.WriteTo(output, isResp3: false);
        return Encoding.UTF8.GetString(output.WrittenSpan).TrimEnd().ReplaceLineEndings(" ");
    }

    /// <summary>Executes a command and returns its reply as <see cref="Format"/> does.</summary>
    public string Run(params string[] arguments) => Format(Execute(arguments));

    /// <summary>Executes a command and returns its reply.</summary>
    public Reply Execute(params string[] arguments) => Execute([.. arguments.Select(Encoding.UTF8.GetBytes)]);

    /// <summary>Executes a command with binary arguments and returns its reply.</summary>
    public Reply Execute(params byte[][] arguments) => RunAndLog(
        static (txn, request) => ((DataCommand)UnrestrictedCaller.Resolve(request)).Handler(txn, request),
        CreateRequest(arguments));

    /// <summary>Executes commands as one <c>MULTI</c> transaction and returns the reply to <c>EXEC</c>.</summary>
    public Reply ExecuteTransaction(IEnumerable<string[]> commands) =>
        ExecuteTransaction(commands.Select(arguments => Array.ConvertAll(arguments, Encoding.UTF8.GetBytes)));

    /// <summary>Executes commands with binary arguments as one <c>MULTI</c> transaction.</summary>
    public Reply ExecuteTransaction(IEnumerable<byte[][]> commands)
    {
        var multi = new MultiState();
        var lastError = "";
        foreach (var arguments in commands)
        {
            try
            {
                lastError = MultiTransaction.CheckAndQueue(multi, CreateRequest(arguments), UnrestrictedCaller.Instance)
                    ?? lastError;
            }
            catch (CommandException e)
            {
                lastError = e.Message;
            }
        }

        return multi.HasErrors
            ? Reply.Error($"EXECABORT {lastError}")
            : RunAndLog((txn, _) => new MultiTransaction(multi).Execute(txn), request: default);
    }

    /// <summary>Starts a transaction on the log tail. Its writes are not logged.</summary>
    public Transaction BeginTransaction()
    {
        var txn = _idleTransaction ?? new Transaction(_store.State.LogTail);
        _idleTransaction = null;
        txn.Caller = UnrestrictedCaller.Instance;
        txn.Begin(NowMs);
        txn.Select(Database);
        return txn;
    }

    /// <summary>Executes a command without logging it, and returns its transaction for later validation.</summary>
    public Transaction Prepare(params string[] arguments)
    {
        var txn = BeginTransaction();
        var request = CreateRequest([.. arguments.Select(Encoding.UTF8.GetBytes)]);
        ((DataCommand)UnrestrictedCaller.Resolve(request)).Handler(txn, request);
        return txn;
    }

    /// <summary>Deletes one batch of expired keys and fields, as the leader does periodically.</summary>
    /// <returns>Whether more expired data remains.</returns>
    public bool SweepExpired()
    {
        ApplyAll();
        var txn = BeginTransaction();
        var keys = ActiveExpiration.FindExpired(
            _store.State.LogTail, NowMs, MaxKeysPerSweep, out var hasMoreKeys, _expiryCursor);
        var hasMoreFields = ActiveExpiration.DeleteExpired(txn, keys);
        var hasFreed = LazyFreeing.HasFreed(_store.State.LogTail);
        LazyFreeing.DeleteFreed(txn);
        AppendToLog(txn);
        return hasMoreFields || hasMoreKeys || hasFreed;
    }

    /// <summary>Sets <c>notify-keyspace-events</c>.</summary>
    public void SetKeyspaceEvents(string letters) => RunAndLog(
        (txn, _) =>
        {
            txn.SetKeyspaceEvents(KeyspaceEventSetting.Parse(letters)!.Value);
            return Reply.Ok;
        },
        request: default);

    /// <summary>Returns the keyspace events since the last call, as in <see cref="KeyspaceEventTables"/>.</summary>
    public string DequeueEvents()
    {
        var events = _notifications.ConvertAll(message => KeyspaceEventTables.Describe(
            Encoding.UTF8.GetString(message.Channel.Span), Encoding.UTF8.GetString(message.Body.Span)));
        _notifications.Clear();
        return string.Join(", ", events);
    }

    /// <summary>Applies all writes and restarts the store, which leaves its cache empty.</summary>
    /// <param name="cacheBytes">The new size of the cache, or null to keep it.</param>
    public void Reopen(long? cacheBytes = null)
    {
        ApplyAll();
        _store.Commit(_store.Log.HardState);
        _store.Log.Compact(_store.State.AppliedIndex + 1); // Opening a store reads its whole log.
        _store.Dispose();
        _cacheBytes = cacheBytes ?? _cacheBytes;
        _store = OpenStore();
        _idleTransaction = null;
    }

    /// <summary>Appends an entry to the log, and makes it visible.</summary>
    public void Append(Entry entry)
    {
        entry.SetPosition(term: 1, _store.State.LastIndex + 1);
        CheckCreatedElements(entry);
        _store.State.Add(entry);
        _store.Log.Append(new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        _store.Commit(null);
        _store.State.MakeVisible(entry.Index);
        _notifications.AddRange(KeyspaceNotifications.GetPublications(entry));
        if (_random.Next(10) == 0)
        {
            ApplyAll();
        }
    }

    /// <summary>Logs writes that no command makes, such as rows in the layout of an earlier format.</summary>
    public void Write(Action<Transaction> write) => RunAndLog(
        (txn, _) =>
        {
            write(txn);
            txn.SaveCollections();
            return Reply.Ok;
        },
        request: default);

    /// <summary>Counts all stored rows: those of keys and those of collection elements.</summary>
    public int CountRows()
    {
        ApplyAll();
        using var view = _store.State.OpenAppliedView();
        return view.AllRows().Count();
    }

    /// <summary>Asserts that the size of each collection and of each namespace is what its rows add up to.</summary>
    public void AssertSizes()
    {
        var tail = _store.State.Cache.Entries.Tail.Counts;
        ApplyAll();
        using var view = _store.State.OpenAppliedView();
        var rows = view.AllRows().ToLookup(row => ElementRow.IsElementKey(row.Key.Span));
        var elements = rows[true].ToLookup(row => ElementRow.GetCollectionId(row.Key));
        var namespaces = rows[false].ToLookup(row => StoredKey.GetNamespace(row.Key.Span));
        foreach (var ns in tail.Namespaces.Union(namespaces.Select(keys => keys.Key)))
        {
            var expected = namespaces[ns].Sum(row => KeySize.OverheadBytes + row.Key.Length + Measure(row));
            Assert.Equal(expected, tail[ns].SizeBytes);
            Assert.Equal(expected, _store.State.Cache.Entries.AppliedCounts[ns].SizeBytes);
        }

        long Measure(StateRow row)
        {
            var metadata = row.Type == DataType.String ? null : CollectionMetadata.Parser.ParseFrom(row.Value.Span);
            return row.Value.Length + (metadata is not { HasElementBytes: true } ? 0
                : row.Type == DataType.ChunkedString ? metadata.StringBytes
                : elements[metadata.Id].Sum(element => MeasureElement(row.Type, element)));
        }

        static long MeasureElement(DataType type, StateRow row) => (type, ElementRow.GetElement(row.Key)) switch
        {
            (DataType.Hash, var name) => KeySize.OverheadBytes + name.Length + row.Value.Length,
            (DataType.List or DataType.Json, _) or (DataType.Stream, { Span: [0, ..] }) =>
                KeySize.OverheadBytes + row.Value.Length,
            (_, { Span: [0, .. var member] }) => KeySize.OverheadBytes + (2 * member.Length),
            _ => 0,
        };
    }

    /// <summary>Opens the view from which the HTTP API lists keys.</summary>
    public StateView OpenView() => _store.State.OpenView(_store.State.LastIndex, prefixOnly: false, NowMs);

    public void Dispose() => _store.Dispose();

    // Requests go through the RESP parser like those of a client.
    private static Arguments CreateRequest(byte[][] arguments)
    {
        var input = new ReadOnlySequence<byte>(RequestReaderTests.Encode(arguments));
        Assert.True(new RequestReader().TryRead(ref input, out var request));
        return request;
    }

    // Steps stand in for the deadline of a dedicated thread.
    private void EndScriptIfTooLong(Transaction txn)
    {
        if (txn.Budget.Steps > MaxScriptSteps)
        {
            throw new ExecutionAbortedException("ERR script exceeded the time limit. Nothing was changed.");
        }
    }

    private NodeStore OpenStore()
    {
        var store = NodeStore.Open(new MemoryEngine(_disk), "leader", _random, cacheBytes: _cacheBytes);
        store.State.Indexer = new SearchEngine(store.State.Visible, TimeProvider.System);
        return store;
    }

    private Reply RunAndLog(DataHandler handler, Arguments request)
    {
        var txn = BeginTransaction();
        if (request.Count > 0 && BuiltInCommands.Table.Find(request[0].Span) is ScriptCommand)
        {
            txn.Budget.Checkpoint = () => EndScriptIfTooLong(txn);
        }

        var rowsLoadedBefore = CacheUsage.RowsLoaded;
        var allocatedBytesBefore = GC.GetAllocatedBytesForCurrentThread();
        Reply reply;
        try
        {
            reply = HandlerLimits.Run(handler, txn, request);
        }
        catch (CommandException e)
        {
            reply = e.Reply;
        }

        if (reply.Kind != ReplyKind.Error)
        {
            Database = txn.Database;
        }

        Steps = txn.Budget.Steps;
        GrowsData = txn.GrowsData;
        RowsRead = txn.Budget.RowsRead;
        RemainingReadBytes = txn.Budget.RemainingReadBytes;
        txn.CreateEntry();
        AllocatedBytes = GC.GetAllocatedBytesForCurrentThread() - allocatedBytesBefore;
        RowsLoaded = CacheUsage.RowsLoaded - rowsLoadedBefore;
        AppendToLog(txn);
        LastEntry = txn.Entry;
        txn.Clear();
        _idleTransaction = txn;
        return reply;
    }

    private void AppendToLog(Transaction txn)
    {
        txn.CreateEntry();
        if (txn.Entry is { } entry && !DiscardsWrites)
        {
            Append(entry);
        }
    }

    // A wrong bit would leave a deleted row on those nodes that apply both entries together, and only on those.
    private void CheckCreatedElements(Entry entry)
    {
        if (entry.DeletesAll)
        {
            _elementKeys.RemoveWhere(static key => !ElementRow.IsReservedKey(key.Span));
        }

        var created = entry.CreatedElements;
        for (var i = entry.KeyCount; i < entry.RowCount; i++, created >>= 1)
        {
            var row = entry.GetRow(i);
            var existed = row.IsDeleted ? _elementKeys.Remove(row.Key) : !_elementKeys.Add(row.Key);
            Assert.False(existed && (created & 1) != 0, "The entry claims to create an element that exists.");
        }
    }

    private void ApplyAll()
    {
        while (_store.State.AppliedIndex < _store.State.LastIndex)
        {
            _store.State.Apply(_store.State.LastIndex, int.MaxValue);
        }
    }
}
