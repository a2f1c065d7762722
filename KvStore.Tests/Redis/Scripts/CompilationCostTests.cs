using KvStore.Scripting;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The time and the memory that a long source takes to compile are charged, and can be cut short.</summary>
public sealed class CompilationCostTests : IDisposable
{
    private readonly CommandHarness _store = new();

    [Theory]
    [InlineData("return 1")]
    [InlineData("syntax error")]
    public void The_time_and_the_memory_of_the_parser_are_charged(string source)
    {
        var txn = _store.BeginTransaction();
        var memory = new ScriptMemory(txn);

        _ = Record.Exception(() => ParserThread.Run(txn, memory, stop =>
        {
            var end = ThreadCpuTime.Now + TimeSpan.FromMilliseconds(20);
            while (ThreadCpuTime.Now < end)
            {
                Thread.SpinWait(100);
            }

            return LuaCompiler.Compile(source.PadRight(500_000), timeout: stop);
        }));

        Assert.InRange(txn.Budget.Steps, 20_000 / ScriptContext.CpuMicrosecondsPerStep, long.MaxValue);
        Assert.InRange(memory.Bytes, 1_000_000, long.MaxValue);
    }

    [Fact]
    public void A_kill_stops_the_parser_and_waits_for_it()
    {
        var txn = _store.BeginTransaction();
        txn.Budget.Checkpoint = () => throw new ExecutionAbortedException("killed");
        var wasStopped = false;

        Assert.Throws<ExecutionAbortedException>(() => ParserThread.Run(txn, new ScriptMemory(txn), stop =>
        {
            wasStopped = stop.WaitHandle.WaitOne(ParserThread.Timeout / 2);
            return LuaCompiler.Compile("return 1", timeout: stop);
        }));

        Assert.True(wasStopped);
    }

    [Theory]
    [InlineData("a[b]=c ")]
    [InlineData("a[b],a[b],a[b]=c ")]
    [InlineData("x,y,z=c ")]
    [InlineData("a=#b%c ")]
    public void The_estimate_of_memory_covers_the_rewritten_code(string statement)
    {
        const int Copies = 3; // The result, and a list of up to twice its size.

        // After so many constants, even the name of a global is passed in a register.
        var source = $"local a, b, c = {{{string.Join(',', Enumerable.Range(0, 300))}}} "
            + string.Concat(Enumerable.Repeat(statement, 2_000));

        var codeBytes = LuaCompiler.Compile(source, timeout: TestRun.Token).Code.Length * HeapTracer.InstructionBytes;

        Assert.InRange(Copies * codeBytes, 0, LuaCompiler.EstimateMemory(source));
    }

    public void Dispose() => _store.Dispose();
}
