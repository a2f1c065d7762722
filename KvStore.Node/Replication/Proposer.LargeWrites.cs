using System.Runtime.InteropServices;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>
/// Proposes large writes, one at a time, as runs of fragments (Rule 18 in docs/replication.md). Other writes continue
/// between the fragments, and the large write is validated again before its last entry, which alone has an effect. If
/// that fails, the run is canceled, and the command starts over while other writes wait.
/// </content>
internal sealed partial class Proposer
{
    private const int UnappliedEntryOverheadBytes = 500;

    // The first command has its turn. It keeps it while it is re-executed, until it is sequenced.
    private readonly Queue<PendingCommand> _largeCommands = new();
    private FragmentedWrite? _run;
    private bool _wasRunCanceled; // For the command that has its turn.

    private bool CanContinueRun => _run is { } run
        && (!IsLeaderOf(run) || (run.HasRoom() && !(run.IsLogged && scheduler.Exclusive is not null)));

    private static ByteString Encode(Entry entry) => new EntryBatch { Entries = { entry } }.ToByteString();

    private bool IsLarge(PendingCommand command) =>
        command.Transaction is { Entry: { PackedRows.IsEmpty: false } entry }
        && entry.PackedRows.Length + entry.Events.Length > options.Limits.MaxEntryBytes;

    private bool IsLeaderOf(FragmentedWrite run) => raft.Role == Role.Leader && raft.Term == run.Term;

    /// <summary>Starts the run of a validated large command, or makes the command wait for its turn.</summary>
    /// <param name="batch">The entries that are being collected, which the first fragment joins.</param>
    private void StartRunOrWait(PendingCommand command, EntryBatch batch)
    {
        CommandScheduler.Suspend(command);
        if (!_largeCommands.TryPeek(out var current) || current != command)
        {
            _largeCommands.Enqueue(command);
            commands.HasLargeWrite = true;
        }

        if (_largeCommands.Peek() != command)
        {
            command.DiscardExecution();
            return;
        }

        ProposeEntries(batch);
        _run = new FragmentedWrite(command, raft.LastIndex + 1, raft, options.Limits, clock);
        ProposeFragment(_run.CreateFragment(raft.LastIndex + 1), _run.Data);

        // A run is applied as one batch, in which the deletion of all keys must come first.
        scheduler.IsPaused = _wasRunCanceled
            || command.ConflictCount >= ConflictsBeforeExclusive
            || command.Transaction!.Entry!.DeletesAll;
    }

    /// <summary>Proposes the entries of the current run that there is room for, or abandons the run.</summary>
    private void ContinueRun()
    {
        if (_run is not { } run)
        {
            return;
        }

        var command = run.Command;
        if (!IsLeaderOf(run) || CheckAdmission(command, isLogFull: false) is not null)
        {
            RestartLargeWrite(); // The command is then admitted again, which gives it its error.
            return;
        }

        if (!run.HasRoom())
        {
            if (clock.Elapsed - run.LastProgressAt >= options.WriteTimeout)
            {
                CancelRun();
                commands.Complete(command, new WriteResult.Rejected("The followers stopped receiving the write."));
                OnSequenced(command);
            }

            return;
        }

        // The time that the command used stays valid, like that of any other write while it is being replicated.
        if (!command.Transaction!.Validate(clock.NowMs, toleranceMs: long.MaxValue))
        {
            RestartLargeWrite();
            return;
        }

        while (!run.IsLogged && run.HasRoom())
        {
            ProposeFragment(run.CreateFragment(raft.LastIndex + 1));
        }

        if (run.IsLogged && scheduler.Exclusive is null)
        {
            FinishRun(run);
        }
    }

    private void FinishRun(FragmentedWrite run)
    {
        run.PrepareLastEntry();
        var entry = CreateEntry(run.Command, raft.LastIndex + 1);
        var encoded = Encode(entry); // The store gives the entry its rows back.
        AddWrite(run.Command, entry);
        ProposeRow(count: 1, encoded);
        EndRun();
        OnSequenced(run.Command);
    }

    /// <summary>Makes room in the current run, if there is one, for a write that is about to be appended.</summary>
    private void Interleave(Entry entry, EntryBatch batch)
    {
        if (_run is not { } run)
        {
            return;
        }

        // Nothing is applied during a run, so the other writes stay in memory.
        run.InterleavedBytes += entry.DataBytes + UnappliedEntryOverheadBytes;
        scheduler.IsPaused |= run.InterleavedBytes >= options.Limits.MaxPendingBytes;
        if (entry.DeletesAll)
        {
            ProposeEntries(batch);
            RestartLargeWrite();
        }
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
            ProposeFragment(_run!.CreateCancellation(raft.LastIndex + 1));
        }

        _wasRunCanceled = true;
        EndRun();
    }

    private void EndRun()
    {
        _run = null;
        scheduler.Unpause();
    }

    private void PassTurn(PendingCommand sequenced)
    {
        if (!_largeCommands.TryPeek(out var current) || current != sequenced)
        {
            return;
        }

        _largeCommands.Dequeue();
        _wasRunCanceled = false;
        commands.HasLargeWrite = _largeCommands.TryPeek(out var next);
        if (next is not null)
        {
            scheduler.Resume(next);
        }
    }

    // Each fragment is a log row of its own, and therefore fits into one message.
    private void ProposeFragment(Entry entry, ReadOnlyMemory<byte> rows = default)
    {
        var encoded = Encode(entry);
        store.Add(entry, MemoryMarshal.AsMemory(rows));
        ProposeRow(count: 1, encoded);
    }
}
