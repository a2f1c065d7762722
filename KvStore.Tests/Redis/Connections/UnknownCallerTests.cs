using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Redis;

/// <summary>Tests that the ACL checks made during execution fail closed when the caller is unknown.</summary>
public sealed class UnknownCallerTests : IDisposable
{
    private const string Denial = "NOPERM The caller is unknown";
    private const string WritingScript = "EVAL \"return redis.call('SET', 'secret', 1)\" 0";

    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));

    [Fact]
    public void A_script_with_a_known_caller_can_write()
    {
        var txn = BeginTransaction(UnrestrictedCaller.Instance);

        Assert.Equal("OK", Execute(txn, WritingScript).ToText());
        Assert.NotNull(txn.Read("secret"u8).Value);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_script_without_a_known_caller_cannot_call_commands(bool hasNonRedisCaller)
    {
        var txn = BeginTransaction(hasNonRedisCaller ? new NonRedisCaller() : null);

        Assert.StartsWith(Denial, Execute(txn, WritingScript).ToText(), StringComparison.Ordinal);
        Assert.Null(txn.Read("secret"u8).Value);
    }

    [Fact]
    public void EXEC_without_a_caller_executes_no_command()
    {
        var multi = new MultiState();
        Assert.Null(MultiTransaction.CheckAndQueue(multi, Parse("SET secret 1"), UnrestrictedCaller.Instance));
        var txn = BeginTransaction(caller: null);

        var reply = Assert.Single(new MultiTransaction(multi).Execute(txn).Items!);

        Assert.StartsWith(Denial, reply.ToText(), StringComparison.Ordinal);
        Assert.Null(txn.Read("secret"u8).Value);
    }

    [Fact]
    public void SORT_without_a_caller_cannot_read_keys_by_pattern() => Assert.StartsWith(
        Denial, Execute(BeginTransaction(caller: null), "SORT list GET secret*").ToText(), StringComparison.Ordinal);

    public void Dispose() => _store.Dispose();

    private static Arguments Parse(string command) => Arguments.Create(
        [.. RedisClient.SplitArguments(command).Select(word => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(word))]);

    private static Reply Execute(Transaction txn, string command)
    {
        var request = Parse(command);
        return HandlerLimits.Run(((DataCommand)UnrestrictedCaller.Resolve(request)).Handler, txn, request);
    }

    private Transaction BeginTransaction(ICommandCaller? caller)
    {
        var txn = new Transaction(_store.State.LogTail) { Caller = caller };
        txn.Begin(nowMs: 1);
        return txn;
    }

    // A caller that carries no permissions.
    private sealed class NonRedisCaller : ICommandCaller
    {
        public string GetInfo(Transaction txn, IReadOnlySet<string> sections) => "";
    }
}
