using KvStore.Client;
using KvStore.Node.Integrity;

namespace KvStore.Node.Replication;

/// <summary>
/// The node's status as clients and operators see it: what the replica has published, and the problems that the replica
/// cannot know of itself. Thread-safe.
/// </summary>
internal sealed class NodeStatus(Replica replica, ReplicationLoop loop, Watchdog watchdog)
{
    // Longer than the AppHost's simulated lag.
    private static readonly TimeSpan CatchUpTimeout = TimeSpan.FromSeconds(2);

    // A proxy's recovery reads the log from the last commit index that the proxy has been told.
    private static readonly TimeSpan CommitReportInterval = TimeSpan.FromMilliseconds(250);

    private readonly Lock _gate = new();
    private Task _caughtUp = Task.CompletedTask; // Shared, because the loop checks each condition in every iteration.
    private volatile string? _replacement;

    /// <summary>Times a held poll. Unlike the node's clock in the debug profile, it runs on at a breakpoint.</summary>
    public TimeProvider HoldClock { private get; init; } = TimeProvider.System;

    /// <summary>Whether the node's visible state is up to date.</summary>
    public CatchUpTracker CatchUp => replica.Reporting.CatchUp;

    /// <summary>The most recently published status, which can be some milliseconds old.</summary>
    public ReplicaStatus Current => AddStall(replica.Status);

    /// <inheritdoc cref="Replica.Unavailability"/>
    public string? Unavailability =>
        replica.Unavailability ?? (_replacement is { } reason && replica.Status.LeaderId is null ? reason : null);

    /// <summary>
    /// A member's message that another node has this node's ID now; null if there is none. Raft cannot tell this node
    /// of its removal then, so this stops it from serving for as long as it has no leader.
    /// </summary>
    public string? Replacement { set => _replacement = value; }

    /// <summary>Why the replica is halted (see <see cref="StoreHealth.Failure"/>); null while it runs.</summary>
    public string? HaltReason => replica.Health.Failure is null ? null : replica.Status.Problem;

    /// <summary>Gets an up-to-date status from the loop, for a caller that must observe its own change.</summary>
    public async Task<ReplicaStatus> RefreshAsync() =>
        AddStall(await loop.QueryAsync(static replica => replica.Reporting.Publisher.Refresh()));

    /// <summary>
    /// Holds a proxy's poll until there is news for it: another version of the status or, less urgently, commits on the
    /// leader. It returns after <see cref="NodeInfo.MaxHoldTime"/> at the latest.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait, without an exception.</param>
    public async Task WaitForNewsAsync(long knownVersion, CancellationToken cancellationToken)
    {
        var changed = replica.Reporting.Publisher.Changed;
        var first = replica.Status;
        var interval = first.IsLeader ? CommitReportInterval : NodeInfo.MaxHoldTime;
        for (var held = TimeSpan.Zero; held < NodeInfo.MaxHoldTime && !HasNews(replica.Status); held += interval)
        {
            await Task.WhenAny(changed, Task.Delay(interval, HoldClock, cancellationToken));
        }

        bool HasNews(ReplicaStatus status) => status.Version != knownVersion || status.CommitIndex != first.CommitIndex;
    }

    /// <summary>
    /// Waits briefly for a node that has a leader to catch up. That usually takes milliseconds, and spares its first
    /// clients an error.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait, without an exception.</param>
    public async Task WaitForCatchUpAsync(CancellationToken cancellationToken)
    {
        if (!replica.Status.HasLeader)
        {
            return;
        }

        Task caughtUp;
        lock (_gate)
        {
            if (_caughtUp.IsCompleted)
            {
                _caughtUp = loop.ReadWhenAsync(_ => !CatchUp.IsCatchingUp, static _ => true, CancellationToken.None);
            }

            caughtUp = _caughtUp;
        }

        await caughtUp.WaitAsync(CatchUpTimeout, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Returns a status of the replica together with the problem that the watchdog reports, if any.</summary>
    public ReplicaStatus AddStall(ReplicaStatus status) =>
        watchdog.Problem is { } problem ? status with { IsExcluded = true, Problem = problem } : status;
}
