using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;
using Lua;

namespace KvStore.Tests.Redis;

/// <summary>What a script takes.</summary>
public sealed class ScriptContextTests
{
    [Fact]
    public void A_script_is_not_charged_while_its_thread_is_descheduled()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
        var keys = new Transaction(store.LogTail) { StepBudget = 20_000 }; // 80 ms.
        var run = new ScriptContext(keys, static (_, _, _) => 0) { Globals = new LuaTable() };

        Thread.Sleep(200); // As a thread does whose turn does not come.
        run.Charge(1);

        Assert.InRange(keys.Steps, 1, 20_000);
        Assert.Throws<OffloadRequiredException>(() => run.Charge(20_000));
    }
}
