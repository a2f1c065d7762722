using KvStore.Storage;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>
/// Parses a long source. The parser cannot call a transaction's checkpoint, so it gets another thread while the
/// transaction's own thread does.
/// </summary>
internal static class ParserThread
{
    /// <summary>How long one source may take.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan CheckpointInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Waits for a parser, and charges its CPU time and its allocations even if it fails.</summary>
    /// <param name="parse">Its token is canceled after <see cref="Timeout"/>, or when the checkpoint throws.</param>
    public static Prototype Run(Transaction txn, ScriptMemory memory, Func<CancellationToken, Prototype> parse)
    {
        using var timeout = new CancellationTokenSource(Timeout);
        var allocatedBytes = 0L;
        var cpuTime = TimeSpan.Zero;
        var parsing = Task.Factory.StartNew(
            ParseAndMeasure, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        try
        {
            do
            {
                txn.Budget.Checkpoint?.Invoke();
            }
            while (Task.WaitAny([parsing], CheckpointInterval) < 0);
        }
        catch
        {
            timeout.Cancel();
            ((Task)parsing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing).GetAwaiter().GetResult();
            throw;
        }
        finally
        {
            memory.ReservedBytes = 0; // The measurement replaces the caller's estimate.
            memory.AddAllocated(allocatedBytes);
        }

        txn.Budget.Steps += (long)cpuTime.TotalMicroseconds / ScriptContext.CpuMicrosecondsPerStep;
        return parsing.GetAwaiter().GetResult();

        Prototype ParseAndMeasure()
        {
            var startedAt = ThreadCpuTime.Now;
            try
            {
                return parse(timeout.Token);
            }
            finally
            {
                cpuTime = ThreadCpuTime.Now - startedAt;
                allocatedBytes = GC.GetAllocatedBytesForCurrentThread(); // The thread is new.
            }
        }
    }
}
