using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Logs a step that the wall clocks of a majority have made, so that absolute times follow it on every node, after a
/// restart and in the backups (Rule 15 in docs/replication.md). Used only on the replication loop.
/// </summary>
internal sealed partial class ClockStepper(RaftStatus raft, KeySource logTail, CommandQueue commands, ILogger log)
{
    private PendingCommand? _step; // The one that has been submitted last.
    private long _offsetMs = logTail.Catalog.Clock.OffsetMs;
    private TimeSpan _nextAttemptAt;

    /// <summary>Submits a step if the leader wants one.</summary>
    public void StepIfDue()
    {
        var stepMs = logTail.Catalog.Clock.OffsetMs - _offsetMs;
        _offsetMs += stepMs;
        if (stepMs != 0 && raft.Role == Role.Leader)
        {
            WallClocksStepped(log, stepMs / 1e3);
            return; // The Raft core learns of it in the next iteration.
        }

        if (raft.WantedUnixOffsetMs is not { } wantedMs
            || logTail.Format < FormatVersions.ClockSteps
            || _step is { Completion.IsCompleted: false }
            || raft.Now < _nextAttemptAt)
        {
            return;
        }

        _nextAttemptAt = raft.Now + RaftTimeouts.Heartbeat; // The command can be rejected, as for a full log.
        _step = new PendingCommand(key: default, arrivedAt: 0) { Execute = txn => txn.StepClock(wantedMs) };
        commands.Submit(_step);
    }

    [LoggerMessage(1060, LogLevel.Information,
        "The wall clocks of a majority have moved by {Seconds} s. Absolute times follow them, and TTLs are unchanged.")]
    private static partial void WallClocksStepped(ILogger logger, double seconds);
}
