using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Proposes large writes, one at a time, as runs of fragments (Rule 18 in docs/replication.md). Other writes continue
/// between the fragments, and the large write is validated again before its last entry, which alone has an effect. If
/// that fails, the run is canceled, and the command starts over while other writes wait. Used only on the replication
/// loop.
/// </summary>
internal sealed class LargeWrites(
    ReplicaOptions options,
    RaftStatus raft,
    CommandQueue commands,
    CommandScheduler scheduler,
    LogAppender appender,
    ClusterTime clock)
{
    private const int UnappliedEntryOverheadBytes = 500;

    // The first command has its turn. It keeps it while it is re-executed, until it is sequenced or held.
    private readonly Queue<PendingCommand> _waiting = new();
    private FragmentedWrite? _run;
    private bool _wasRunCanceled; // For the command that has its turn.

    /// <summary>The write whose fragments are being logged; null if there is none.</summary>
    public FragmentedWrite? Run => _run;

    /// <summary>Whether <see cref="ContinueRun"/> has something to do.</summary>
    public bool CanContinueRun => _run is { } run
        && (!IsLeaderOf(run) || (run.HasRoom() && !(run.IsLogged && scheduler.Exclusive is not null)));

    /// <summary>Returns whether an executed command's writes and its reply are too large for one entry.</summary>
    public bool IsLarge(PendingCommand command) =>
        command.Transaction?.Entry is { } entry
        && (!entry.PackedRows.IsEmpty || command.LargeReply is not null)
        && (long)entry.PackedRows.Length + entry.Events.Length + (command.LargeReply?.Length ?? 0)
            > options.Limits.MaxEntryBytes;

    /// <summary>Returns whether it is a validated large command's turn. If not, the command waits for it.</summary>
    public bool TakeTurnOrWait(PendingCommand command)
    {
        if (!_waiting.TryPeek(out var current) || current != command)
        {
            _waiting.Enqueue(command);
        }

        if (_waiting.Peek() == command)
        {
            return true;
        }

        scheduler.Suspend(command, WaitReason.LargeWrite);
        command.DiscardExecution();
        return false;
    }

    /// <summary>Starts the run of the large command that has its turn.</summary>
    public void StartRun(PendingCommand command)
    {
        Invariant.Check(
            _run is null && _waiting.TryPeek(out var current) && current == command,
            $"Log Matching: a large write starts at {appender.NextIndex} during another, or out of turn.");
        scheduler.Suspend(command, WaitReason.Fragments);
        appender.ProposeBatch();
        command.Transaction!.Entry!.PrepareForFragments();
        _run = new FragmentedWrite(command, appender.NextIndex, raft, options.Limits, clock);
        appender.ProposeFragment(_run.CreateFragment(appender.NextIndex), _run.Data);

        // A run is applied as one batch, in which the deletion of all keys must come first. A write that has read
        // TIME must not be overtaken by one that reads a later time.
        if (_wasRunCanceled
            || command.Transaction is { Clock.LastReadUs: > 0 } or { Entry.DeletesAll: true }
            || command.Transaction!.ConflictsWithAllWrites
            || command.ConflictCount >= ExecutionPolicy.ConflictsBeforeExclusive)
        {
            scheduler.Pause(backdated: command);
        }
    }

    /// <summary>Proposes the entries of the current run that there is room for, or abandons the run.</summary>
    /// <param name="isAdmitted">Whether this node would still accept the command of the <see cref="Run"/>.</param>
    public void ContinueRun(bool isAdmitted)
    {
        var run = _run!;
        var command = run.Command;
        if (!IsLeaderOf(run) || !isAdmitted)
        {
            RestartLargeWrite(); // The command is then admitted again, which gives it its error.
            return;
        }

        if (!run.HasRoom())
        {
            if (clock.Elapsed - run.LastProgressAt >= options.WriteTimeout)
            {
                CancelRun();
                var result = new WriteResult.Rejected("The followers stopped receiving the write.")
                {
                    IsLeadershipInDoubt = raft.IsLeadershipInDoubt,
                };
                command.OnAnswered(result);
                commands.Complete(command, result);
                scheduler.OnSequenced(command);
                EndTurn(command);
            }

            return;
        }

        // The time that the command used stays valid, like that of any other write while it is being replicated. What
        // it has found alive must still be alive, unless it is backdated to its start (see CommandScheduler).
        var nowMs = scheduler.BackdatedWrite is null ? clock.NowMs : command.Transaction!.StartTimeMs;
        if (!command.Transaction!.Validate(nowMs, toleranceMs: long.MaxValue))
        {
            RestartLargeWrite();
            return;
        }

        while (!run.IsLogged && run.HasRoom())
        {
            appender.ProposeFragment(run.CreateFragment(appender.NextIndex));
        }

        if (run.IsLogged && scheduler.Exclusive is null)
        {
            FinishRun(run);
        }
    }

    /// <summary>Starts the current run over, if any, if an ordinary write is about to delete all keys.</summary>
    public void RestartIfDeletesAll(PendingCommand command)
    {
        if (_run is not null && command.Transaction!.Entry!.DeletesAll)
        {
            appender.ProposeBatch();
            RestartLargeWrite();
        }
    }

    /// <summary>Counts an ordinary write that has been appended between the fragments of a run, if any.</summary>
    public void CountInterleaved(int bytes)
    {
        if (_run is { } run)
        {
            // Nothing is applied during a run, so the other writes stay in memory, with their receipts.
            run.InterleavedBytes += bytes + UnappliedEntryOverheadBytes;
            if (run.InterleavedBytes >= options.Limits.MaxPendingBytes)
            {
                scheduler.Pause();
            }
        }
    }

    /// <summary>Gives the turn to the next large write, if a command has it.</summary>
    public void EndTurn(PendingCommand command)
    {
        if (!_waiting.TryPeek(out var current) || current != command)
        {
            return;
        }

        _waiting.Dequeue();
        _wasRunCanceled = false;
        if (_waiting.TryPeek(out var next))
        {
            scheduler.Resume(next);
        }
    }

    private bool IsLeaderOf(FragmentedWrite run) => raft.Role == Role.Leader && raft.Term == run.Term;

    private void FinishRun(FragmentedWrite run)
    {
        run.PrepareLastEntry();
        appender.ProposeLastFragment(run.Command);
        EndRun();
        scheduler.OnSequenced(run.Command);
        EndTurn(run.Command);
    }

    private void RestartLargeWrite()
    {
        scheduler.Resume(_run!.Command);
        CancelRun();
    }

    private void CancelRun()
    {
        if (IsLeaderOf(_run!))
        {
            appender.ProposeFragment(_run!.CreateCancellation(appender.NextIndex));
        }

        _wasRunCanceled = true;
        EndRun();
    }

    private void EndRun()
    {
        _run = null;
        scheduler.Unpause();
    }
}
