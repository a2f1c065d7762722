using KvStore.Commands;
using KvStore.Node.Http;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests on what the result of one run depends: which expiries, and whether its handler has failed.</summary>
public sealed class TransactionOutcomeTests : IDisposable
{
    private readonly CommandHarness _store = new();
    private readonly long _startMs;

    public TransactionOutcomeTests()
    {
        _startMs = _store.NowMs;
        _store.Run("HSETEX", "h", "PX", "10", "FIELDS", "1", "gone", "v");
        _store.Run("HSETEX", "h", "PX", "30", "FIELDS", "1", "soon", "v");
        _store.Run("HSETEX", "h", "PX", "50", "FIELDS", "1", "last", "v");
        _store.Database = 1;
        _store.Run("SET", "gone", "v", "PX", "10");
        _store.Run("SET", "soon", "v", "PX", "40");
        _store.Database = 2;
        _store.Run("SET", "elsewhere", "v", "PX", "25");
        _store.NowMs += 20;
    }

    [Theory]
    [InlineData(0, "HGET h soon", 0, 30)]
    [InlineData(0, "HGET h gone", 10, 50)]
    [InlineData(0, "HLEN h", 10, 30)]
    [InlineData(0, "HSET h other v", 0, 50)]
    [InlineData(0, "HDEL h last", 0, 30)]
    [InlineData(0, "EXISTS h", 0, 50)]
    [InlineData(1, "DBSIZE", 10, 40)]
    public void A_command_depends_only_on_the_expiries_that_decide_its_result(
        int database, string command, int latestPassedMs, int nextMs)
    {
        _store.Database = database;

        var txn = _store.Prepare(command.Split(' '));

        Assert.Equal(latestPassedMs, Math.Max(txn.Clock.LatestExpiryMs - _startMs, 0));
        Assert.True(txn.Validate(_startMs + nextMs - 1, toleranceMs: long.MaxValue));
        Assert.False(txn.Validate(_startMs + nextMs, toleranceMs: long.MaxValue));
    }

    [Fact]
    public void A_handler_that_fails_halfway_after_a_concurrent_write_runs_again()
    {
        var txn = _store.BeginTransaction();
        var handler = DataCommand.WithSaveAndErrorReplies((txn, _) =>
        {
            txn.Read("elsewhere"u8);
            RedisSet.FindOrCreate(txn, "set"u8.ToArray()).Add("member"u8.ToArray());
            _store.Run("DEL", "elsewhere");
            throw new CommandException("ERR halfway");
        });

        var interruption = Assert.Throws<ExecutionInterruptedException>(
            () => HandlerLimits.Run(handler, txn, request: default));

        Assert.Equal(Interruption.Conflict, interruption.Reason);
    }

    [Fact]
    public void An_edit_that_is_refused_for_the_type_of_its_key_depends_on_that_key()
    {
        var key = "elsewhere"u8.ToArray();
        var edit = new EditRequest(2, key, [Arguments.Create(["sadd"u8.ToArray(), key, key])], precondition: null);
        var txn = _store.BeginTransaction();

        edit.Execute(txn);
        _store.Run("DEL", "elsewhere");

        Assert.NotNull(edit.Failure);
        Assert.False(txn.Validate(_store.NowMs));
    }

    public void Dispose() => _store.Dispose();
}
