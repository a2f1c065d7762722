using KvStore.Node.Execution;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Lets any thread serve linearizable reads from the visible state during one term in which this node is the leader
/// (Rules 14 and 17 in docs/replication.md). The loop publishes the commit index and the lease here. Reads that these
/// do not confirm wait for the loop, in batches.
/// </summary>
internal sealed class LeaderReads(long term, INodeThreads threads)
{
    private static readonly Task<ReadOutcome> NotLeader = Task.FromResult(ReadOutcome.NotLeader);

    private readonly Lock _lock = new();
    private Batch? _waiting; // The reads that the loop has not seen yet.
    private long _commitIndex;
    private long _safeTimeMs;
    private long _leaseExpiresAtTicks = long.MinValue;
    private long _renewAtTicks = long.MaxValue;
    private volatile bool _needsRenewal;
    private volatile bool _isDeposed;

    public long Term => term;

    /// <summary>The commit index. It stops advancing when the term ends, because the log may then change.</summary>
    public long CommitIndex => Volatile.Read(ref _commitIndex);

    /// <summary>
    /// The <i>safe time</i>: a cluster time such that every write that has taken effect before it is visible. A later
    /// write may have found a key alive and be renewing it, so the visible state proves only the expiries up to this
    /// time. <see cref="ReadExecutor"/> has an example. The loop sets it.
    /// </summary>
    public long SafeTimeMs
    {
        get => Volatile.Read(ref _safeTimeMs);
        set => Volatile.Write(ref _safeTimeMs, value);
    }

    /// <summary>Whether the previous leader's lease is over, and the clock has caught up. The loop sets it.</summary>
    public bool HasOutwaitedPreviousLease
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether the term has ended.</summary>
    public bool IsDeposed => _isDeposed;

    /// <summary>Returns whether the lease is valid at a value of <see cref="ClusterTime.Elapsed"/>.</summary>
    public bool HasLease(TimeSpan now) => now.Ticks < Volatile.Read(ref _leaseExpiresAtTicks);

    /// <summary>
    /// Notes that a read uses the lease, and has the loop renew one that is in its last third. A lease can be shorter
    /// than the heartbeat interval, so that of an idle leader lapses.
    /// </summary>
    public void OnLeaseUsed(TimeSpan now)
    {
        if (now.Ticks >= Volatile.Read(ref _renewAtTicks))
        {
            Volatile.Write(ref _renewAtTicks, long.MaxValue);
            _needsRenewal = true;
            threads.Wake();
        }
    }

    /// <summary>Waits until an index is committed, and it is certain that this node led at the call.</summary>
    /// <returns>A task whose continuation runs on a socket thread, or on the thread pool if there are none.</returns>
    public Task<ReadOutcome> ConfirmAsync(long index)
    {
        var completion = new TaskCompletionSource<ReadOutcome>();
        lock (_lock)
        {
            if (_isDeposed)
            {
                return NotLeader;
            }

            _waiting ??= new Batch();
            _waiting.Index = Math.Max(_waiting.Index, index);
            _waiting.Reads.Add(completion);
            if (_waiting.Reads.Count > 1)
            {
                return completion.Task;
            }
        }

        threads.Wake();
        return completion.Task;
    }

    /// <summary>Publishes the leader's progress. Call it on the loop.</summary>
    public void Publish(long commitIndex, TimeSpan leaseExpiresAt, TimeSpan leaseDuration)
    {
        Invariant.Check(
            !_isDeposed && commitIndex >= _commitIndex,
            $"Linearizability: term {term} has ended, or its commit index fell from {_commitIndex} to {commitIndex}.");
        Volatile.Write(ref _commitIndex, commitIndex);
        if (leaseExpiresAt.Ticks > _leaseExpiresAtTicks)
        {
            Volatile.Write(ref _renewAtTicks, leaseExpiresAt.Ticks - (leaseDuration.Ticks / 3));
        }

        Volatile.Write(ref _leaseExpiresAtTicks, leaseExpiresAt.Ticks);
    }

    /// <summary>Hands the waiting reads to <paramref name="pending"/> as one read. Call it on the loop.</summary>
    public void StartConfirmation(PendingReads pending, ClusterTime clock)
    {
        if (_needsRenewal)
        {
            _needsRenewal = false;
            pending.RenewLease();
        }

        if (DequeueBatch() is { } batch)
        {
            // The clock is read after the batch is closed, so that the time is later than the start of every read.
            pending.AddLeaseRead(batch.Index, clock.Elapsed, outcome => Complete(batch, outcome));
        }
    }

    /// <summary>Gives up the lease and fails the waiting reads. Call it on the loop.</summary>
    public void Depose()
    {
        Volatile.Write(ref _leaseExpiresAtTicks, long.MinValue);
        _isDeposed = true;
        if (DequeueBatch() is { } batch)
        {
            Complete(batch, ReadOutcome.NotLeader);
        }
    }

    private Batch? DequeueBatch()
    {
        lock (_lock)
        {
            var batch = _waiting;
            _waiting = null;
            return batch;
        }
    }

    private void Complete(Batch batch, ReadOutcome outcome)
    {
        batch.Outcome = outcome;
        threads.Dispatch(batch);
    }

    private sealed class Batch : IThreadPoolWorkItem
    {
        public List<TaskCompletionSource<ReadOutcome>> Reads { get; } = [];

        /// <summary>The highest index that any of the reads depends on.</summary>
        public long Index { get; set; }

        public ReadOutcome Outcome { get; set; }

        public void Execute()
        {
            // Newest first, so that a pipelining connection finds all its replies ready when it wakes for the oldest.
            for (var i = Reads.Count - 1; i >= 0; i--)
            {
                Reads[i].SetResult(Outcome);
            }
        }
    }
}
