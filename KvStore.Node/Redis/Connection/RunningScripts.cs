using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The scripts and functions that are running on dedicated threads, which <c>SCRIPT KILL</c> and <c>FUNCTION KILL</c>
/// can end. Any other one ends within milliseconds. Thread-safe.
/// </summary>
/// <remarks>Unlike in Redis, a script can be killed after it has written, because its writes are buffered.</remarks>
internal sealed class RunningScripts
{
    private readonly Lock _lock = new();
    private readonly List<RunningScript> _running = [];

    /// <summary>Runs a script so that it can be killed, and charges its client for what it keeps alive.</summary>
    /// <exception cref="ExecutionAbortedException">The script was killed, or there is no memory for it.</exception>
    public T Run<T>(Transaction txn, bool isFunction, Func<ScriptMemory, T> run)
    {
        var account = IRedisCaller.Require(txn).Account;
        var memory = new ScriptMemory(txn);
        var script = new RunningScript(txn, isFunction, memory, account);
        var checkpoint = txn.Budget.Checkpoint;
        txn.Budget.Checkpoint += script.Check;
        lock (_lock)
        {
            _running.Add(script);
        }

        try
        {
            return run(memory);
        }
        finally
        {
            txn.Budget.Checkpoint = checkpoint;
            script.ReleaseMemory();
            lock (_lock)
            {
                _running.Remove(script);
            }

            // The killer has been told that it has succeeded, so the script must neither commit nor start over.
            script.ThrowIfKilled();
        }
    }

    /// <summary>Kills all running scripts, or all running functions.</summary>
    /// <param name="onlyReaders">Whether to kill only those of the reader endpoint's clients.</param>
    /// <returns>False if there is none.</returns>
    public bool Kill(bool isFunction, bool onlyReaders = false)
    {
        lock (_lock)
        {
            var victims = _running.FindAll(
                script => script.IsFunction == isFunction && (script.IsReader || !onlyReaders));
            victims.ForEach(script => script.IsKilled = true);
            return victims.Count > 0;
        }
    }

    private sealed class RunningScript(Transaction txn, bool isFunction, ScriptMemory memory, MemoryAccount account)
    {
        public volatile bool IsKilled;

        private MemoryCharge _charge = new(account, MemoryUse.Commands);
        private long _borrowedBytes;

        public bool IsFunction => isFunction;

        public bool IsReader => txn.Caller is RedisConnection { IsReader: true };

        // Runs on the script's thread.
        public void Check()
        {
            ThrowIfKilled();

            // What would make memory scarce for other clients comes from the cache, as far as that can spare it.
            var budget = account.Budget;
            var bytes = memory.Bytes;
            var roomBytes = Math.Max((budget.LimitBytes / 8 * 3) - (budget.UsedBytes - _charge.Bytes), 0);
            var wantedBytes = Math.Clamp(bytes - roomBytes, 0, budget.LimitBytes);
            _borrowedBytes = txn.Source.ResizeCacheLoan(_borrowedBytes, wantedBytes);
            if (!_charge.TrySet(bytes - _borrowedBytes))
            {
                throw new ExecutionAbortedException(
                    ClientMemory.DescribeShortage(budget, "The script", bytes - _borrowedBytes));
            }

            memory.LimitBytes = bytes + budget.LimitBytes - budget.UsedBytes;
        }

        public void ReleaseMemory()
        {
            _charge.Set(0);
            txn.Source.ResizeCacheLoan(_borrowedBytes, wantedBytes: 0);
        }

        public void ThrowIfKilled()
        {
            if (IsKilled)
            {
                var command = isFunction ? "FUNCTION KILL" : "SCRIPT KILL";
                throw new ExecutionAbortedException($"ERR Script killed by user with {command}. Nothing was changed.");
            }
        }
    }
}
