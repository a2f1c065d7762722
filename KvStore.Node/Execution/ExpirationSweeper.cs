using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// Active expiration: on the leader, finds expired keys and submits a command that deletes them. Reads already treat
/// an expired key as missing, so correctness does not depend on when the sweep runs. It also deletes the rows that
/// <see cref="LazyFreeing"/> has left.
/// </summary>
internal sealed class ExpirationSweeper(NodeStore store, CommandQueue commands, ClusterTime clock)
{
    private const int MaxKeysPerSweep = 1_000;

    private readonly ExpiryCursor _cursor = new();
    private PendingCommand? _deletion; // The most recently submitted deletion.
    private bool _wasFreeing;
    private volatile bool _hasMoreExpired; // The last deletion hit its batch limit.

    /// <summary>Runs one sweep. It reads the disk, and can run on any thread but not concurrently.</summary>
    /// <param name="isLeader">
    /// Whether this node is the leader according to its published status. The sweep cannot ask the Raft core, which
    /// only the replication loop may access.
    /// </param>
    /// <returns>Whether more expired keys might remain, so that the next sweep should follow soon.</returns>
    public bool Sweep(bool isLeader)
    {
        if (_deletion is { IsPublished: false })
        {
            return true; // One deletion at a time, so that client writes can interleave.
        }

        _deletion = null;
        if (!isLeader)
        {
            return false;
        }

        try
        {
            return SubmitDeletion();
        }
        catch (CorruptionException)
        {
            // The store has reported the damage, so another node takes over the leadership and the sweep.
            return false;
        }
    }

    private bool SubmitDeletion()
    {
        var keys = ActiveExpiration.FindExpired(
            store.State.LogTail, clock.NowMs, MaxKeysPerSweep, out var hasMoreKeys, _cursor);
        var hasFreed = LazyFreeing.HasFreed(store.State.LogTail);

        // The two kinds take turns, so that a conflict in one does not waste the work of the other.
        _wasFreeing = hasFreed && (keys.Count == 0 || !_wasFreeing);
        if (_wasFreeing)
        {
            Submit(key: [], LazyFreeing.DeleteFreed);
        }
        else if (keys.Count > 0)
        {
            var firstKey = StoredKey.Decode(keys[0]).ToArray();
            Submit(firstKey, txn => _hasMoreExpired = ActiveExpiration.DeleteExpired(txn, keys));
        }

        return hasMoreKeys || hasFreed || (keys.Count > 0 && _hasMoreExpired);
    }

    private void Submit(byte[] key, Action<Transaction> execute)
    {
        _deletion = new PendingCommand(key, arrivedAt: 0) { Execute = execute };
        commands.Submit(_deletion);
    }
}
