using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;
using Lua;

namespace KvStore.Tests.Redis;

/// <summary>What a script takes.</summary>
public sealed class ScriptRunTests
{
    [Fact]
    public void It_is_not_charged_for_the_time_that_others_take()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
        var keys = new Transaction(store.Newest) { StepsMax = 20_000 }; // 80 ms.
        var run = new ScriptRun(keys, static (_, _, _) => 0) { Globals = new LuaTable() };

        Thread.Sleep(200); // As a thread does whose turn does not come.
        run.Spend(1);

        Assert.InRange(keys.Steps, 1, 20_000);
        Assert.Throws<TooLongException>(() => run.Spend(20_000));
    }
}
