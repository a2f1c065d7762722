using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Changes search indexes and their documents with the node's Redis commands, and queries them on any node. Several of
/// its writes can be under way at once, so they conflict with one another.
/// </summary>
internal sealed class SimulatedSearchClient(World world, SearchRequests requests)
{
    private const ulong FirstCommandId = 900UL << 32;
    private const long CacheBytesForVectors = 2 << 20;

    // An entry with index rows can fill a follower's whole window. Without a limit, the writes would exceed what a slow
    // network carries, and every client's write would time out in the backlog.
    private const int MaxUnansweredWrites = 3;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly HashSet<ulong> _unansweredIds = [];
    private ulong _lastCommandId = FirstCommandId;

    /// <summary>Starts <see cref="Workload.Search"/>. Call it before the nodes start.</summary>
    public static void StartRandom(World world)
    {
        var limits = new IndexBuildLimits
        {
            MaxKeysPerStep = world.Pick(1, 2, 5),
            MaxBytesPerStep = world.Pick(1, 2_000),
            MaxKeysAtOnce = world.Pick(1, 4, 20),
            MaxBytesAtOnce = world.Pick(1, 2_000, 100_000),
        };
        world.Options = world.Options with { IndexBuildLimits = limits };
        if (world.OneIn(4))
        {
            world.CacheBytes = CacheBytesForVectors;
        }

        // The other clients flush their databases so often that few documents gather there.
        int[] databases = world.OneIn(3) ? [0, world.UsesDatabases ? 1 : 3] : [3, 4];
        var client = new SimulatedSearchClient(world, new SearchRequests(world.Random, databases));
        new IndexRowCheck(world).Start();
        client.Repeat(client.WriteRandomly, maxIntervalMs: world.Pick(150, 400));
        client.Repeat(client.SearchRandomly, maxIntervalMs: 400);
    }

    /// <summary>Sends one request, or several as a transaction.</summary>
    /// <param name="searchedIndex">An index that the transaction queries after its writes; or null.</param>
    /// <param name="isExpensive">Whether the command is too expensive to execute on the replication loop.</param>
    public void Write(
        Machine machine, int database, string[][] commands, string? searchedIndex = null, bool isExpensive = false)
    {
        var id = ++_lastCommandId;
        var choice = world.Random.Next();
        SearchRead? read = null;
        var pending = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = txn => Run(txn, database, isExpensive, () =>
            {
                var reply = HandlerLimits.Run((_, _) => Execute(txn, commands), txn, request: default);
                if (commands is [["DUMP", _]] && reply.Kind == ReplyKind.Bulk && txn.IsConsistent)
                {
                    requests.Payload = KeyName.ToText(reply.Text.Span);
                }

                if (commands is [[['F', 'T', ..] name, ..] only] && reply.Kind != ReplyKind.Error)
                {
                    world.Count(only[^1] == "DD" ? $"{name} DD" : name);
                }

                read = searchedIndex is null ? null : Search(txn, searchedIndex, choice);
            }),
            Fingerprint = id,
            RequiresCommit = world.OneIn(2),
        };
        _unansweredIds.Add(id);
        world.Time.Schedule(machine.IsRunning ? RequestTimeout : TimeSpan.Zero, () => _unansweredIds.Remove(id));
        machine.Propose(pending, result =>
        {
            _unansweredIds.Remove(id);
            if (world.IsTracing)
            {
                var text = string.Join("; ", commands.Select(command => string.Join(' ', command)));
                world.Trace($"In database {database}, {PrintableText.Escape(KeyName.ToBytes(text))}: {result}");
            }

            world.Oracle.OnSearchWriteResult(machine, id, read, result);
        });
    }

    /// <summary>Sends a query, and has the oracle check its result.</summary>
    /// <param name="choice">Any number that is not negative, which selects the query.</param>
    public void Search(
        Machine machine, int database, string index, ReadConsistency consistency, int choice, bool isExpensive = false)
    {
        var knowledge = world.Oracle.CaptureClientKnowledge();
        var usesIndex = consistency == ReadConsistency.Lease && (!machine.IsLeader || world.OneIn(4));
        SearchRead? read = null;
        LogPosition position = default;
        List<(string, LogPosition)> keys = [];
        machine.Read(txn => Run(txn, database, isExpensive, () => Query(txn)), consistency, Check, usesIndex);

        void Query(Transaction txn)
        {
            read = Search(txn, index, choice);
            position = txn.ReadPosition;
            keys = consistency == ReadConsistency.Local && read.Index is not null ? ListKeys(txn) : [];
        }

        void Check(long? leaderTerm)
        {
            if (consistency == ReadConsistency.Local)
            {
                world.Oracle.OnLocalSearch(read!, keys);
            }
            else if (leaderTerm > 0 || consistency == ReadConsistency.Linearizable)
            {
                world.Oracle.OnLinearizableSearch(read!, position, knowledge);
            }
        }
    }

    private static Arguments Encode(string[] command) =>
        Arguments.Create([.. command.Select(argument => (ReadOnlyMemory<byte>)KeyName.ToBytes(argument))]);

    private static Reply Execute(Transaction txn, params string[][] commands)
    {
        if (commands is [var only])
        {
            var request = Encode(only);
            try
            {
                return ((DataCommand)UnrestrictedCaller.Resolve(request)).ExecuteNested(txn, request);
            }
            catch (CommandException e)
            {
                return e.Reply;
            }
        }

        var multi = new MultiState();
        foreach (var command in commands)
        {
            Assert.Null(MultiTransaction.CheckAndQueue(multi, Encode(command), UnrestrictedCaller.Instance));
        }

        return new MultiTransaction(multi).Execute(txn);
    }

    private static List<(string, LogPosition)> ListKeys(Transaction txn)
    {
        var keys = new List<(string, LogPosition)>();
        foreach (var (key, _) in txn.Keyspace.Scan(txn.Keyspace.GetRange()))
        {
            keys.Add((KeyName.ToText(StoredKey.Encode(txn.Namespace, key).Span), txn.ReadRow(key.Span).Position));
        }

        return keys;
    }

    private SearchRead Search(Transaction txn, string indexName, int choice)
    {
        var index = SearchRead.FindIndex(txn.Catalog, txn.Database, indexName);
        var query = SearchQuery.Choose(index, choice);

        // A node would not copy so few vectors by itself.
        using var copy = index is not null && query.Field == "v" && world.CacheBytes == CacheBytesForVectors
            ? SearchEngine.Of(txn).Vectors.FindOrCreate(index, index.GetSchema().FieldsByName["v"])
            : null;
        var isSorted = choice % 13 < 4;
        var reply = Execute(txn, query.ToRequest(indexName, isSorted));
        if (copy?.Slots.KeyCount > 0)
        {
            world.Count("search of copied vectors");
        }

        return new SearchRead(txn.Database, indexName, index, query, txn.StartTimeMs, reply) { IsSorted = isSorted };
    }

    // The node would only reject a command whose handler has a bug.
    private void Run(Transaction txn, int database, bool isExpensive, Action handler)
    {
        txn.Caller = UnrestrictedCaller.Instance;
        txn.Select(database);
        txn.Budget.Steps += isExpensive ? ExecutionPolicy.MaxSharedThreadSteps + 1 : 0;
        try
        {
            handler();
        }
        catch (Exception e) when (e is not (ExecutionInterruptedException or CorruptionException) && txn.IsConsistent)
        {
            world.Time.Schedule(TimeSpan.Zero, () => world.Oracle.Fail($"Availability: a command has failed: {e}"));
            throw;
        }
    }

    private void Repeat(Action action, int maxIntervalMs) => world.Time.Schedule(
        world.PickDuration(world.OneIn(3) ? 5 : maxIntervalMs),
        () =>
        {
            if (!world.IsStopping)
            {
                action();
                Repeat(action, maxIntervalMs);
            }
        });

    private void WriteRandomly()
    {
        if (_unansweredIds.Count >= MaxUnansweredWrites)
        {
            return;
        }

        var commands = Enumerable.Range(0, world.Pick(1, 1, 1, 2, 5)).Select(_ => requests.PickWrite());
        Write(
            world.OneIn(8) ? world.PickMachine() : world.Leader ?? world.PickMachine(),
            requests.PickDatabase(),
            [.. commands],
            searchedIndex: world.OneIn(5) ? requests.PickSearchedIndex() : null,
            isExpensive: world.OneIn(6));
    }

    private void SearchRandomly()
    {
        var machine = world.PickMachine();
        var consistency = world.Pick(
            ReadConsistency.Local, ReadConsistency.Local, ReadConsistency.Lease, ReadConsistency.Linearizable);

        // This replaces the background thread of a real node.
        if (world.OneIn(4) && machine.Replica is { } replica && replica.Search.Tidy())
        {
            replica.Search.LinkVectors(CancellationToken.None);
        }

        var choice = world.Random.Next();
        Search(machine, requests.PickDatabase(), requests.PickSearchedIndex(), consistency, choice, world.OneIn(5));
    }
}
