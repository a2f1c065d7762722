using KvStore.Backup;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Backups;

/// <summary>What the backup tasks of one leader's term have in common. Thread-safe.</summary>
/// <param name="CountFailure">Counts a failed attempt.</param>
internal sealed record BackupContext(
    BackupOptions Options,
    BackupLocation Location,
    Replica Replica,
    TimeProvider Time,
    ILogger Log,
    Action CountFailure)
{
    private const int MaxRetryIntervals = 8;

    /// <inheritdoc cref="Replica.NowMs"/>
    public long NowMs => Replica.NowMs;

    /// <inheritdoc cref="Replica.Status"/>
    public ReplicaStatus Status => Replica.Status;

    /// <summary>What this leader and its predecessors have shared with <see cref="ShareTimes"/>.</summary>
    public BackupTimes KnownTimes => Replica.Policies.Backups;

    /// <summary>Evaluates a function on the replication loop, which does not run the continuation.</summary>
    public Task<T> QueryAsync<T>(Func<Replica, T> function)
    {
        var result = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Replica.Post(_ =>
        {
            try
            {
                result.SetResult(function(Replica));
            }
            catch (StorageException e)
            {
                result.SetException(e);
            }
        });
        return result.Task;
    }

    /// <summary>Returns the commit index, once a quorum has confirmed that no later leader exists (Rule 14).</summary>
    /// <exception cref="BackupException">This node may have been replaced as the leader.</exception>
    public async Task<long> ConfirmCommitIndexAsync(CancellationToken cancellationToken)
    {
        var result = new TaskCompletionSource<long?>(TaskCreationOptions.RunContinuationsAsynchronously);

        // Task.WaitAsync would continue on the thread pool, outside the simulation's control.
        using var registration = cancellationToken.Register(() => result.TrySetCanceled(cancellationToken));
        Replica.Post(_ => Replica.Reads.ConfirmLinearizableRead(
            after: default,
            read: Replica.Raft.Terms.PositionAt(Replica.Raft.LastIndex),
            outcome => result.TrySetResult(outcome == ReadOutcome.Ready ? Replica.Raft.CommitIndex : null)));
        return await result.Task
            ?? throw new BackupException("Too few followers confirmed that this node is still the leader.");
    }

    /// <summary>Tells all nodes that their logs need not keep the entries up to an index for the archive.</summary>
    public void ReleaseLog(long index) => Replica.Post(_ => Replica.Policies.Retention.ArchivedIndex = index);

    /// <summary>Tells all nodes how recent the backups are, so that the next leader knows.</summary>
    public void ShareTimes(long snapshotTimeMs = 0, long archivedUntilMs = 0) =>
        Replica.Post(_ => KnownTimes.Advance(snapshotTimeMs, archivedUntilMs));

    /// <summary>Waits for a duration, unless it is not positive.</summary>
    public Task DelayAsync(TimeSpan duration, CancellationToken cancellationToken) =>
        Task.Delay(duration > TimeSpan.Zero ? duration : TimeSpan.Zero, Time, cancellationToken);

    /// <summary>Returns the pause before the next attempt, which grows with the consecutive failures.</summary>
    public TimeSpan GetRetryDelay(int failureCount) =>
        Options.ArchiveInterval * Math.Min(failureCount, MaxRetryIntervals);

    /// <summary>Counts a failed attempt, and reports a damaged store.</summary>
    public void OnFailure(Exception exception)
    {
        CountFailure();
        if (exception is CorruptionException)
        {
            Replica.Health.ReportDamage(exception.Message);
        }
    }
}
