using KvStore.Backup;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Backups;

/// <summary>What the backup tasks of one leader's term have in common. Thread-safe.</summary>
/// <param name="onFailure">Counts a failed attempt.</param>
internal sealed class BackupContext(
    BackupOptions options, BackupLocation location, Replica replica, TimeProvider time, ILogger log, Action onFailure)
{
    private const int MaxRetryIntervals = 8;

    public BackupOptions Options => options;

    public BackupLocation Location => location;

    public TimeProvider Time => time;

    public ILogger Log => log;

    /// <inheritdoc cref="Replica.NowMs"/>
    public long NowMs => replica.NowMs;

    /// <inheritdoc cref="Replica.Status"/>
    public ReplicaStatus Status => replica.Status;

    /// <summary>Evaluates a function on the replication loop, which does not run the continuation.</summary>
    public Task<T> QueryAsync<T>(Func<Replica, T> function)
    {
        var result = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        replica.Post(_ =>
        {
            try
            {
                result.SetResult(function(replica));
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
        replica.Post(_ => replica.Reads.ConfirmLinearizableRead(
            after: default,
            read: replica.Raft.Terms.PositionAt(replica.Raft.LastIndex),
            outcome => result.TrySetResult(outcome == ReadOutcome.Ready ? replica.Raft.CommitIndex : null)));
        return await result.Task
            ?? throw new BackupException("Too few followers confirmed that this node is still the leader.");
    }

    /// <summary>Tells all nodes that their logs need not keep the entries up to an index for the archive.</summary>
    public void ReleaseLog(long index) => replica.Post(_ => replica.Policies.Retention.ArchivedIndex = index);

    /// <summary>Waits for a duration, unless it is not positive.</summary>
    public Task DelayAsync(TimeSpan duration, CancellationToken cancellationToken) =>
        Task.Delay(duration > TimeSpan.Zero ? duration : TimeSpan.Zero, time, cancellationToken);

    /// <summary>Returns the pause before the next attempt, which grows with the consecutive failures.</summary>
    public TimeSpan GetRetryDelay(int failureCount) =>
        options.ArchiveInterval * Math.Min(failureCount, MaxRetryIntervals);

    /// <summary>Counts a failed attempt, and reports a damaged store.</summary>
    public void OnFailure(Exception exception)
    {
        onFailure();
        if (exception is CorruptionException)
        {
            replica.Health.ReportDamage(exception.Message);
        }
    }
}
