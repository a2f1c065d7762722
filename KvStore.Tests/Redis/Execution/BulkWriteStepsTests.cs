using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The command after a bulk write has to put that into the cached tree, which counts as its work.</summary>
public sealed class BulkWriteStepsTests : IDisposable
{
    private readonly CommandHarness _store = new();

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(100, false, false)]
    [InlineData(1_000, false, true)]
    [InlineData(1_000, true, false)]
    public void Only_the_first_command_after_a_large_write_leaves_its_shared_thread(
        int members, bool isBlocking, bool leaves)
    {
        _store.Run("ZADD", "set", "0", "first");
        ReadScore(maxSteps: long.MaxValue);
        AddWithoutApplying(
            _store.Prepare(["ZADD", "set", .. Enumerable.Range(0, 2 * members).Select(number => $"{number}")]));

        var interruption = Record.Exception(() => ReadScore(ExecutionPolicy.MaxSharedThreadSteps, isBlocking));

        Assert.Equal(leaves, interruption is ExecutionInterruptedException { Reason: Interruption.OverBudget });
        ReadScore(maxSteps: long.MaxValue);
        ReadScore(ExecutionPolicy.MaxSharedThreadSteps);
    }

    [Fact]
    public void The_rows_of_other_collections_do_not_count()
    {
        _store.Run("ZADD", "set", "0", "first");
        ReadScore(maxSteps: long.MaxValue);
        AddWithoutApplying(_store.Prepare(
            "EVAL", "redis.call('zadd', 'set', 1, 'b') for i = 1, 2000 do redis.call('sadd', 'other', i) end", "0"));

        Assert.Null(Record.Exception(() => ReadScore(ExecutionPolicy.MaxSharedThreadSteps)));
    }

    private void AddWithoutApplying(Transaction txn)
    {
        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 1, _store.Store.State.LastIndex + 1);
        _store.Store.State.Add(txn.Entry);
    }

    private void ReadScore(long maxSteps, bool isBlocking = false)
    {
        var txn = _store.BeginTransaction();
        txn.Budget.MaxSteps = maxSteps;
        txn.IsBlocking = isBlocking;
        var request = Arguments.Create("ZSCORE"u8.ToArray(), "set"u8.ToArray(), "first"u8.ToArray());
        var command = (DataCommand)BuiltInCommands.Table.Get(request);
        Assert.Equal("0", command.Handler(txn, request).ToText());
    }
}
