using System.Buffers;
using Google.Protobuf;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;
using Command = KvStore.Node.Redis.Metadata.Command;

namespace KvStore.Tests.Redis;

/// <summary>
/// Redis commands on a store of their own, as a leader's loop carries them out, and without a cluster.
/// </summary>
internal sealed class CommandHarness : IDisposable
{
    private readonly NodeStore _store;
    private readonly Random _random;

    /// <param name="seed">Decides what is in memory.</param>
    /// <param name="format">What all nodes can read.</param>
    public CommandHarness(int seed = 1, int format = FormatVersions.Latest)
    {
        _random = new Random(seed);
        _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", _random);
        _store.Commit(new HardState(Format: format));
    }

    /// <summary>The cluster's time.</summary>
    public long NowMs { get; set; } = 1_000_000_000;

    /// <summary>What was changed last.</summary>
    public IReadOnlyCollection<Entry> Changes { get; private set; } = [];

    /// <summary>How many rows of collections the last command has gone through.</summary>
    public long Steps { get; private set; }

    /// <summary>
    /// Looks whether commands have the replies that a table has for them, one after another on an empty store.
    /// </summary>
    public static void AssertReplies(string subject, string table)
    {
        for (var seed = 1; seed <= 3; seed++)
        {
            using var store = new CommandHarness(seed);
            foreach (var (command, reply) in CommandTests.ParseTable(table))
            {
                Assert.Equal(
                    $"{subject}: {command} → {reply}",
                    $"{subject}: {command} → {store.Run(RedisClient.SplitArguments(command))}");
            }
        }
    }

    /// <summary>Carries out a command.</summary>
    /// <returns>The reply as it is sent, with spaces for the ends of lines.</returns>
    public string Run(params string[] words)
    {
        var output = new ArrayBufferWriter<byte>();
        Execute(words).WriteTo(output, isResp3: false);
        return Encoding.UTF8.GetString(output.WrittenSpan).TrimEnd().ReplaceLineEndings(" ");
    }

    /// <inheritdoc cref="Run"/>
    public Reply Execute(params string[] words) => Execute([.. words.Select(Encoding.UTF8.GetBytes)]);

    /// <inheritdoc cref="Run"/>
    public Reply Execute(params byte[][] words)
    {
        var request = Read(words);
        return Execute(static request => ((DataCommand)Command.Of(request, client: null)).Run, request);
    }

    /// <summary>Carries out several commands as a client does with <c>MULTI</c>.</summary>
    /// <returns>The reply to <c>EXEC</c>.</returns>
    public Reply ExecuteTransaction(IEnumerable<string[]> requests)
    {
        var multi = new MultiState();
        var fault = "";
        foreach (var words in requests)
        {
            try
            {
                multi.Enqueue(Read([.. words.Select(Encoding.UTF8.GetBytes)]), client: null);
            }
            catch (CommandException e)
            {
                fault = e.Message;
            }
        }

        return multi.HasErrors
            ? Reply.Error($"EXECABORT {fault}")
            : Execute(_ => (keys, _) => multi.Run(keys), default);
    }

    /// <summary>Deletes what has ended, as the leader does now and then.</summary>
    /// <returns>Whether there is more.</returns>
    public bool SweepExpired()
    {
        ApplyAll();
        var keys = new Transaction(_store.LogTail);
        keys.Begin(NowMs);
        var isMore = ActiveExpiration.DeleteExpired(keys, _store.FindExpired(NowMs, maxCount: 1_000));
        if (keys.Writes.Count > 0)
        {
            Log(keys);
        }

        return isMore;
    }

    /// <summary>Every row there is: keys, and the elements of collections.</summary>
    public int CountRows()
    {
        ApplyAll();
        using var view = _store.OpenAppliedView();
        return view.AllRows().Count();
    }

    public void Dispose() => _store.Dispose();

    private static Arguments Read(byte[][] words)
    {
        var input = new ReadOnlySequence<byte>(RequestReaderTests.Encode(words));
        Assert.True(new RequestReader().TryRead(ref input, out var request));
        return request;
    }

    private Reply Execute(Func<Arguments, DataHandler> find, Arguments request)
    {
        var keys = new Transaction(_store.LogTail);
        keys.Begin(NowMs);
        Reply reply;
        try
        {
            reply = DataCommand.RunWithinLimits(find(request), keys, request);
        }
        catch (CommandException e)
        {
            reply = e.Reply;
        }

        Changes = [.. keys.Writes];
        Steps = keys.Steps;
        if (Changes.Count > 0)
        {
            Log(keys);
        }

        return reply;
    }

    private void Log(Transaction keys)
    {
        var entry =
            new Entry { Index = _store.LastIndex + 1, Term = 1, DroppedCollectionIds = { keys.DroppedCollectionIds } };
        if (_random.Next(3) == 0)
        {
            entry.PackedRows = RowBlock.Pack(keys.Writes); // As if they were many.
        }
        else
        {
            entry.Mutations.AddRange(keys.Writes);
        }

        foreach (var part in entry.Mutations)
        {
            part.Index = entry.Index;
            part.Term = entry.Term;
        }

        _store.Add(entry);
        _store.AppendRow(new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        _store.Commit(null);
        _store.MakeVisible(entry.Index);
        if (_random.Next(10) == 0)
        {
            ApplyAll(); // What is read stands in memory, in the state, or in both.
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
