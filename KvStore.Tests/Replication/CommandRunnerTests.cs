using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Runtime;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Replication;

/// <summary>Tests what ends a handler before it returns, and what is then left of its writes.</summary>
public sealed class CommandRunnerTests : IDisposable
{
    private static readonly byte[] Key = [.. "key"u8];

    private readonly CommandHarness _store = new();
    private readonly VirtualTime _time = new();

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData("steps")]
    [InlineData("lookups")]
    [InlineData("writes")]
    public void A_command_on_a_dedicated_thread_ends_at_its_deadline(string work)
    {
        var runner = new CommandRunner(new ClusterTime(_time), threads: null!, maxRunTime: TimeSpan.FromSeconds(1));
        var iterations = 0;
        var command = new PendingCommand(key: default, arrivedAt: 1) { Execute = Work };

        var result = runner.Run(ref command, _store.BeginTransaction(), ExecutionMode.Dedicated);

        Assert.Contains("time limit of 1 s", Assert.IsType<ExecutionAbortedException>(result.Failure).Message);
        Assert.InRange(iterations, 999, 1_300);

        void Work(Transaction txn)
        {
            var rows = txn.OpenRows(txn.CreateCollectionId(), version: 0);
            for (; iterations < 10_000; iterations++)
            {
                _time.RunUntil(_time.Now + TimeSpan.FromMilliseconds(1));
                Action step = work switch
                {
                    "steps" => () => txn.Budget.Steps++,
                    "lookups" => () => txn.Read(Key),
                    _ => () => rows.Put(Key, Key),
                };
                step();
            }
        }
    }

    [Fact]
    public void A_handler_that_fails_halfway_writes_nothing()
    {
        var handler = DataCommand.WithSaveAndErrorReplies((txn, _) =>
        {
            RedisSet.FindOrCreate(txn, Key).AddNew("member"u8.ToArray());
            throw new CommandException("ERR halfway");
        });
        var txn = _store.BeginTransaction();

        var reply = HandlerLimits.Run(handler, txn, request: default);
        txn.CreateEntry();

        Assert.Equal("ERR halfway", Encoding.UTF8.GetString(reply.Text.Span));
        Assert.Null(txn.Entry);
    }

    [Fact]
    public void The_cluster_time_stands_still_instead_of_following_a_small_correction_back()
    {
        var clock = new ClusterTime(_time);
        clock.SetOffset(TimeSpan.FromSeconds(100), leaderTerm: null);

        clock.SetOffset(TimeSpan.FromMilliseconds(99_997), leaderTerm: null);
        Assert.Equal(100_000, clock.NowMs);

        _time.RunUntil(TimeSpan.FromMilliseconds(10));
        Assert.Equal(100_007, clock.NowMs);

        clock.SetOffset(TimeSpan.Zero, leaderTerm: null);
        Assert.Equal(10, clock.NowMs);
    }

    [Fact]
    public void The_cluster_time_of_one_leader_never_goes_back_however_large_a_correction_is()
    {
        var clock = new ClusterTime(_time);
        clock.SetOffset(TimeSpan.FromSeconds(100), leaderTerm: 1);

        clock.SetOffset(TimeSpan.FromSeconds(99), leaderTerm: 1);
        Assert.Equal(100_000, clock.NowMs);

        clock.SetOffset(TimeSpan.FromSeconds(50), leaderTerm: 2);
        Assert.Equal(50_000, clock.NowMs);
    }
}
