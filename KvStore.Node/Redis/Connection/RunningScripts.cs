using KvStore.Resp;
using KvStore.Storage;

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

    /// <summary>Runs a script so that it can be killed.</summary>
    /// <exception cref="ExecutionAbortedException">The script was killed.</exception>
    public Reply Run(Transaction txn, bool isFunction, Func<Reply> run)
    {
        var script = new RunningScript(isFunction);
        var checkpoint = txn.Budget.Checkpoint;
        txn.Budget.Checkpoint += script.ThrowIfKilled;
        lock (_lock)
        {
            _running.Add(script);
        }

        try
        {
            return run();
        }
        finally
        {
            txn.Budget.Checkpoint = checkpoint;
            lock (_lock)
            {
                _running.Remove(script);
            }

            // The killer has been told that it has succeeded, so the script must neither commit nor start over.
            script.ThrowIfKilled();
        }
    }

    /// <summary>Kills all running scripts, or all running functions.</summary>
    /// <returns>False if there is none.</returns>
    public bool Kill(bool isFunction)
    {
        lock (_lock)
        {
            var victims = _running.FindAll(script => script.IsFunction == isFunction);
            victims.ForEach(script => script.IsKilled = true);
            return victims.Count > 0;
        }
    }

    private sealed class RunningScript(bool isFunction)
    {
        public volatile bool IsKilled;

        public bool IsFunction => isFunction;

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
