using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests what a store allocates to log and apply the entries that a leader sends it.</summary>
public sealed class FollowerCostTests
{
    private const int EntriesPerBatch = 20;
    private const int BatchesPerApply = 50;

    // Like a job that BullMQ adds, it writes several keys of different types.
    private const string AddJob = "local id = redis.call('INCR', 'id') "
        + "redis.call('HSET', 'job:' .. id, 'name', 'mail', 'data', ARGV[1], 'opts', '{}', 'delay', 0, 'priority', 0) "
        + "redis.call('LPUSH', 'wait', id) redis.call('ZADD', 'marker', id, 0) "
        + "redis.call('XADD', 'events', '*', 'event', 'waiting', 'jobId', id)";

    [Theory]
    [InlineData(false, 40, "SET", "key#", "value")]
    [InlineData(false, 250, "SET", "key#", "value", "EX", "100")]
    [InlineData(false, 150, "HSET", "hash", "field#", "value")]
    [InlineData(false, 200, "EVAL", AddJob, "0", "#")]
    [InlineData(true, 1_100, "SET", "key#", "value")]
    [InlineData(true, 4_000, "EVAL", AddJob, "0", "#")]
    [Trait(Speed.Trait, Speed.Slow)]
    public void An_entry_allocates_little_and_almost_nothing_without_readers(
        bool isRead, int maxBytes, params string[] command)
    {
        using var leader = new CommandHarness();
        using var folder = new TemporaryFolder();
        using var follower = NodeStore.Open(folder.Path, "follower");
        follower.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        var bytes = long.MaxValue;

        // The first apply stores the script, and the second sizes the buffers, which the shared pool may drop again.
        for (var round = 0; round < 5; round++)
        {
            var slices = Enumerable.Range(0, BatchesPerApply).Select(_ => Execute(leader, command)).ToList();
            Assert.True(isRead || round != 1 || follower.State.TryStopIndexing());
            var before = GC.GetAllocatedBytesForCurrentThread();
            slices.ForEach(slice => Receive(follower, slice));
            follower.State.BeginApply(follower.State.LastIndex, int.MaxValue / 2, out _)();
            follower.State.EndApply();
            bytes = Math.Min(bytes, GC.GetAllocatedBytesForCurrentThread() - before);
        }

        Assert.Equal(isRead, follower.State.HasEntriesInCache);
        Assert.Equal(leader.Store.State.LastIndex, follower.State.AppliedIndex);
        Assert.InRange(bytes / (EntriesPerBatch * BatchesPerApply), 0, maxBytes);
    }

    [Fact]
    public void Rows_that_are_created_and_deleted_between_two_applies_never_reach_the_disk()
    {
        using var leader = new CommandHarness();
        using var folder = new TemporaryFolder();
        using var follower = NodeStore.Open(folder.Path, "follower");
        follower.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        follower.State.MinIngestRows = 1;
        Assert.True(follower.State.TryStopIndexing());
        var batch = new EntryBatch();
        foreach (var command in (string[][])[["SET", "lock", "1", "PX", "100000"], ["DEL", "lock"]])
        {
            leader.Run(command);
            batch.Entries.Add(leader.LastEntry);
        }

        Receive(follower, new LogSlice(1, 2, batch.ToByteString()));
        var bytesBefore = follower.MeasureDisk()!.Value.StateBytes;
        follower.State.Apply(2, maxEntries: 2);

        Assert.Equal((2, bytesBefore), (follower.State.AppliedIndex, follower.MeasureDisk()!.Value.StateBytes));
    }

    [Theory]
    [InlineData("RPUSH key first", "RPUSH key #, RPOP key")]
    [InlineData("XADD key 0-1 f v", "XADD key #-0 f v, XDEL key #-0")]
    [InlineData("ZADD key 0 first 1e9 last", "ZADD key # m#, ZINCRBY key 1 m#, ZREM key m#")]
    [InlineData("HSET key first v", "HSET key f# v, HPEXPIRE key 100000 FIELDS 1 f#, HDEL key f#")]
    [InlineData("SET key v", "SET key value#")]
    public void An_apply_writes_and_leaves_as_garbage_only_what_outlives_it(string setUp, string cycle)
    {
        const int MaxKeyRowBytes = 100;
        using var leader = new CommandHarness();
        var engine = new MemoryEngine(new MemoryDisk());
        using var follower = NodeStore.Open(engine, "follower", new Random(1));
        follower.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        ReplicateAndApply(leader, follower, [setUp]);

        var commands = Enumerable.Range(1, 100).SelectMany(i => cycle.Replace("#", $"{i}").Split(", "));
        ReplicateAndApply(leader, follower, commands);

        Assert.InRange(engine.LastApplied.Written, 1, MaxKeyRowBytes);
        Assert.InRange(engine.LastApplied.Replaced, 1, MaxKeyRowBytes);
        Assert.InRange(engine.LastApplied.Logged, 5 * MaxKeyRowBytes, long.MaxValue);
    }

    [Fact]
    public void Deletions_do_not_count_as_writes_that_make_up_for_garbage()
    {
        using var leader = new CommandHarness();
        var engine = new MemoryEngine(new MemoryDisk());
        using var follower = NodeStore.Open(engine, "follower", new Random(1));
        follower.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        ReplicateAndApply(leader, follower, ["SET lock 1 EX 1000"]);

        ReplicateAndApply(leader, follower, ["DEL lock"]);

        Assert.Equal((0, "lock1".Length), (engine.LastApplied.Written, engine.LastApplied.Replaced));
    }

    private static void ReplicateAndApply(CommandHarness leader, NodeStore follower, IEnumerable<string> commands)
    {
        foreach (var command in commands)
        {
            leader.Run(command.Split(' '));
            var batch = new EntryBatch { Entries = { leader.LastEntry } };
            Receive(follower, new LogSlice(leader.LastEntry!.Index, 1, batch.ToByteString()));
        }

        follower.State.Apply(follower.State.LastIndex, int.MaxValue / 2);
    }

    private static LogSlice Execute(CommandHarness leader, string[] command)
    {
        var batch = new EntryBatch();
        while (batch.Entries.Count < EntriesPerBatch)
        {
            var number = $"{leader.Store.State.LastIndex}";
            leader.Run([.. command.Select(argument => argument.Replace("#", number, StringComparison.Ordinal))]);
            batch.Entries.Add(leader.LastEntry);
        }

        return new LogSlice(batch.Entries[0].Index, EntriesPerBatch, batch.ToByteString());
    }

    private static void Receive(NodeStore follower, LogSlice slice)
    {
        follower.State.Add(slice);
        follower.Log.Append(slice);
        follower.Commit(hardState: null);
        for (var index = slice.FirstIndex; index <= slice.LastIndex; index++)
        {
            follower.State.MakeVisible(index);
        }
    }
}
