using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using Lua;

namespace KvStore.Tests.Redis;

/// <summary>How a script's running time is charged to its transaction.</summary>
public sealed class ScriptContextTests
{
    [Fact]
    public void A_script_is_not_charged_while_its_thread_is_descheduled()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
        var txn = new Transaction(store.State.LogTail);
        txn.Budget.MaxSteps = 20_000; // 80 ms of CPU time.
        var context = new ScriptContext(txn, static (_, _, _) => 0, new ScriptMemory(txn));

        Thread.Sleep(200); // Simulates a thread that the scheduler does not run.
        context.Charge(1);

        Assert.InRange(txn.Budget.Steps, 1, 20_000);
        Assert.Throws<ExecutionInterruptedException>(() => context.Charge(20_000));
    }
}
