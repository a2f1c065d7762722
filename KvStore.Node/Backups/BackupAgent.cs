using KvStore.Backup;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;

namespace KvStore.Node.Backups;

/// <summary>
/// Runs a <see cref="LogArchiver"/> and a <see cref="SnapshotScheduler"/> whenever this node leads, and raises the
/// alarm when they fail. Thread-safe.
/// </summary>
/// <remarks>
/// Time and randomness are injected, and every continuation returns to the caller's synchronization context, so the
/// simulation runs the same code as a real node. Nothing here prevents a deposed leader from writing at the same time
/// as its successor: both write only committed data, under unique names.
/// </remarks>
internal sealed class BackupAgent(BackupOptions options, Replica replica, TimeProvider time, Random random, ILogger log)
{
    private const int FinalArchiveIntervals = 2;

    private readonly ConcurrentQueue<TaskCompletionSource<BackupSnapshot>> _requests = new();
    private volatile LogArchiver? _archiver;
    private volatile SnapshotScheduler? _scheduler;
    private long _failureCount;

    /// <summary>
    /// Returns whether the data is worth restoring, or null while that is not known. The backups of a shard that was
    /// wiped or replaced would pass for the latest ones of its name. Set it before the agent runs.
    /// </summary>
    public Func<bool?> MayBackUp { get; set; } = static () => true;

    /// <summary>The leader's <see cref="SnapshotScheduler.Age"/>; null on other nodes.</summary>
    public TimeSpan? SnapshotAge => _scheduler?.Age;

    /// <summary>The leader's <see cref="LogArchiver.Lag"/>; null on other nodes.</summary>
    public TimeSpan? ArchiveLag => _archiver?.Lag;

    /// <summary>The number of failed attempts, and of damaged objects found, since the node started.</summary>
    public long FailureCount => Interlocked.Read(ref _failureCount);

    /// <summary>Returns whether this node leads, and a restore of the latest point would include an entry.</summary>
    public bool HasBackedUp(long index) => _archiver?.ArchivedIndex >= index && _scheduler is { IsComplete: true };

    /// <summary>Takes a snapshot with all writes that are committed now, and waits until it is verified.</summary>
    /// <exception cref="BackupException">This node is not the leader, or the snapshot failed.</exception>
    public Task<BackupSnapshot> TakeSnapshotAsync()
    {
        var request = new TaskCompletionSource<BackupSnapshot>(TaskCreationOptions.RunContinuationsAsynchronously);
        _requests.Enqueue(request);
        return request.Task;
    }

    /// <summary>Runs until it is canceled. The replication loop must run until the task completes.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        try
        {
            while (true)
            {
                if (replica.Status is { IsLeader: true, ClusterId: { } clusterId } status && MayBackUp() == true)
                {
                    var location = new BackupLocation(options.Target, clusterId, random);
                    var context = new BackupContext(
                        options, location, replica, time, log, () => Interlocked.Increment(ref _failureCount));

                    // A leader knows all that is committed only when it has committed an entry of its own.
                    if (await context.QueryAsync(r => r.Raft.Terms.TermAt(r.Raft.CommitIndex) == status.Term))
                    {
                        await LeadAsync(context, status.Term, cancellationToken);
                    }
                }

                if (!replica.Status.IsLeader)
                {
                    SnapshotScheduler.Fail(
                        _requests, "This node is no longer the leader. Send the request to the new one.");
                }
                else if (MayBackUp() == false)
                {
                    SnapshotScheduler.Fail(_requests, "A shard backs up only while it serves. See kvstore status.");
                }

                await Task.Delay(options.ArchiveInterval / 2, time, cancellationToken);
            }
        }
        finally
        {
            SnapshotScheduler.Fail(_requests, "The node is stopping.");
        }
    }

    private static async Task IgnoreCancellationAsync(Task task)
    {
        try
        {
            await task;
        }
        catch (OperationCanceledException)
        {
            // The term is over, or the node is stopping.
        }
    }

    private async Task LeadAsync(BackupContext context, long term, CancellationToken cancellationToken)
    {
        using var termEnded = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        using var archiver = new LogArchiver(context, term);
        var scheduler = new SnapshotScheduler(context, archiver, _requests);
        _archiver = archiver;
        _scheduler = scheduler;
        var startedAt = time.GetTimestamp();
        Task[] tasks = [archiver.RunAsync(termEnded.Token), scheduler.RunAsync(termEnded.Token)];
        try
        {
            // Within the term, a task ends only with an unexpected exception, which is rethrown below.
            while (replica.Status is { IsLeader: true } status
                && status.Term == term
                && MayBackUp() == true
                && !tasks.Any(t => t.IsCompleted))
            {
                var termAge = time.GetElapsedTime(startedAt);
                replica.Alarms.Set(AlarmKind.Backup, DescribeProblem(archiver, scheduler, termAge));
                await Task.Delay(options.ArchiveInterval / 2, time, cancellationToken);
            }
        }
        finally
        {
            _archiver = null;
            _scheduler = null;
            replica.Alarms.Set(AlarmKind.Backup, message: null);
            termEnded.Cancel();
            foreach (var task in tasks)
            {
                await IgnoreCancellationAsync(task);
            }

            // There may be no next leader, because the whole cluster is stopping.
            using var timeout = new CancellationTokenSource(options.ArchiveInterval * FinalArchiveIntervals, time);
            if (MayBackUp() == true)
            {
                await IgnoreCancellationAsync(archiver.ArchiveRemainderAsync(timeout.Token));
            }
        }
    }

    // An inherited lag may be due to a long election, and says nothing about the target until an attempt fails.
    private string? DescribeProblem(LogArchiver archiver, SnapshotScheduler scheduler, TimeSpan termAge) =>
        archiver.Lag < options.AlarmDelay || (termAge < options.AlarmDelay && archiver.Failure is null)
            ? scheduler.Problem
            : "Committed writes are not being backed up. "
                + (archiver.Failure ?? $"{options.Target.Location} is too slow, or does not respond.");
}
