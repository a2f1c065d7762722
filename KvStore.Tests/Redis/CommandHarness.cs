using System.Buffers;
using Google.Protobuf;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Redis;

/// <summary>Executes Redis commands on an in-memory store the way a leader does, but without a cluster.</summary>
/// <remarks>
/// At random, writes are logged in the packed form and applied to the state machine, so tests read from unapplied log
/// entries, from the state machine, and from a mix of both.
/// </remarks>
internal sealed class CommandHarness : IDisposable
{
    private readonly NodeStore _store;
    private readonly Random _random;

    /// <summary>Creates an empty store.</summary>
    /// <param name="seed">Determines when writes are packed and applied.</param>
    /// <param name="format">The newest format version that every node of the simulated cluster supports.</param>
    public CommandHarness(int seed = 1, int format = FormatVersions.Latest)
    {
        _random = new Random(seed);
        _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", _random);
        _store.Commit(new HardState(Format: format));
    }

    /// <summary>The cluster time in Unix milliseconds. It advances only when a test sets it.</summary>
    public long NowMs { get; set; } = 1_000_000_000;

    /// <summary>The rows that the last command wrote or deleted.</summary>
    public IReadOnlyCollection<Entry> Changes { get; private set; } = [];

    /// <summary>The cost of the last command; see <see cref="Transaction.Steps"/>.</summary>
    public long Steps { get; private set; }

    /// <summary>Runs a <see cref="ReplyTable"/> with several seeds, and asserts every reply.</summary>
    public static void AssertReplies(string subject, string table)
    {
        for (var seed = 1; seed <= 3; seed++)
        {
            using var store = new CommandHarness(seed);
            foreach (var (command, expected) in ReplyTable.Parse(table))
            {
                var actual = store.Run(RedisClient.SplitArguments(command));
                Assert.Equal($"{subject}: {command} → {expected}", $"{subject}: {command} → {actual}");
            }
        }
    }

    /// <summary>Executes a command and returns its RESP2 reply with a space in place of every CRLF.</summary>
    public string Run(params string[] arguments)
    {
        var output = new ArrayBufferWriter<byte>();
        Execute(arguments).WriteTo(output, isResp3: false);
        return Encoding.UTF8.GetString(output.WrittenSpan).TrimEnd().ReplaceLineEndings(" ");
    }

    /// <summary>Executes a command and returns its reply.</summary>
    public Reply Execute(params string[] arguments) => Execute([.. arguments.Select(Encoding.UTF8.GetBytes)]);

    /// <summary>Executes a command with binary arguments and returns its reply.</summary>
    public Reply Execute(params byte[][] arguments) => RunAndLog(
        static (txn, request) => ((DataCommand)UnrestrictedCaller.Resolve(request)).Handler(txn, request),
        CreateRequest(arguments));

    /// <summary>Executes commands as one <c>MULTI</c> transaction and returns the reply to <c>EXEC</c>.</summary>
    public Reply ExecuteTransaction(IEnumerable<string[]> commands)
    {
        var multi = new MultiState();
        var lastError = "";
        foreach (var arguments in commands)
        {
            try
            {
                var request = CreateRequest([.. arguments.Select(Encoding.UTF8.GetBytes)]);
                multi.Enqueue(request, UnrestrictedCaller.Instance);
            }
            catch (CommandException e)
            {
                lastError = e.Message;
            }
        }

        return multi.HasErrors
            ? Reply.Error($"EXECABORT {lastError}")
            : RunAndLog((txn, _) => multi.Execute(txn), request: default);
    }

    /// <summary>Deletes one batch of expired keys and fields, as the leader does periodically.</summary>
    /// <returns>Whether more expired data remains.</returns>
    public bool SweepExpired()
    {
        ApplyAll();
        var txn = BeginTransaction();
        var hasMoreExpired = ActiveExpiration.DeleteExpired(txn, _store.FindExpired(NowMs, maxCount: 1_000));
        AppendToLog(txn);
        return hasMoreExpired;
    }

    /// <summary>Counts all stored rows: those of keys and those of collection elements.</summary>
    public int CountRows()
    {
        ApplyAll();
        using var view = _store.OpenAppliedView();
        return view.AllRows().Count();
    }

    public void Dispose() => _store.Dispose();

    // Requests go through the RESP parser so that its limits apply.
    private static Arguments CreateRequest(byte[][] arguments)
    {
        var input = new ReadOnlySequence<byte>(RequestReaderTests.Encode(arguments));
        Assert.True(new RequestReader().TryRead(ref input, out var request));
        return request;
    }

    private Transaction BeginTransaction()
    {
        var txn = new Transaction(_store.LogTail) { Caller = UnrestrictedCaller.Instance };
        txn.Begin(NowMs);
        return txn;
    }

    private Reply RunAndLog(DataHandler handler, Arguments request)
    {
        var txn = BeginTransaction();
        Reply reply;
        try
        {
            reply = DataCommand.RunWithinLimits(handler, txn, request);
        }
        catch (CommandException e)
        {
            reply = e.Reply;
        }

        Changes = [.. txn.Writes];
        Steps = txn.Steps;
        AppendToLog(txn);
        return reply;
    }

    private void AppendToLog(Transaction txn)
    {
        if (txn.Writes.Count == 0)
        {
            return;
        }

        var entry = new Entry
        {
            Index = _store.LastIndex + 1,
            Term = 1,
            DroppedCollectionIds = { txn.DroppedCollectionIds },
        };
        if (_random.Next(3) == 0)
        {
            entry.PackedRows = RowBlock.Pack(txn.Writes); // A real leader packs only large writes.
        }
        else
        {
            entry.Mutations.AddRange(txn.Writes);
        }

        foreach (var mutation in entry.Mutations)
        {
            mutation.Index = entry.Index;
            mutation.Term = entry.Term;
        }

        _store.Add(entry);
        _store.AppendRow(new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        _store.Commit(null);
        _store.MakeVisible(entry.Index);
        if (_random.Next(10) == 0)
        {
            ApplyAll();
        }
    }

    private void ApplyAll()
    {
        if (_store.AppliedIndex < _store.LastIndex)
        {
            _store.Apply(_store.LastIndex, int.MaxValue);
        }
    }
}
