using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Observes all disks, messages and client responses, and checks the guarantees after every step. This file checks the
/// replicated log; Oracle.Clients.cs checks the responses against that log.
/// </summary>
internal sealed partial class Oracle(World world)
{
    private readonly Dictionary<LogPosition, DurableEntry> _entries = []; // Every entry that was ever on a disk.
    private readonly Dictionary<LogPosition, HashSet<string>> _holders = []; // The machines that ever persisted it.
    private readonly Dictionary<Machine, List<long>> _durableTerms = []; // The terms on each disk, by index.
    private readonly Dictionary<long, ElectedLeader> _leaders = []; // By term.
    private readonly List<long> _committedTerms = [0]; // The term of each committed entry, by index.
    private readonly List<long> _committedInTerms = [0]; // The term in which each entry was committed, by index.
    private readonly Dictionary<Machine, (int Incarnation, long CommitIndex)> _lastChecked = [];
    private readonly Dictionary<ReadOnlyMemory<byte>, EntryBatch> _decodedLogRows = new(KeyComparer.Instance);
    private long _restoredIndex;
    private ExpectedState _initialState = ExpectedState.Empty; // At the restored index.

    /// <summary>Raised when an entry is first committed, with the states before and after it.</summary>
    public event Action<Entry, ExpectedState, ExpectedState>? Committed;

    /// <summary>The highest index that any node has committed.</summary>
    public long CommitIndex => _committedTerms.Count - 1;

    /// <summary>The state machine that results from applying all committed entries.</summary>
    public ExpectedState CommittedState => GetState(new LogPosition(_committedTerms[^1], CommitIndex));

    /// <summary>Stops the simulation because of a violated guarantee, whose name starts the message.</summary>
    [DoesNotReturn]
    public void Fail(string message)
    {
        world.Trace(message);
        throw new GuaranteeViolationException(message);
    }

    /// <summary>Records that the cluster starts from a snapshot that was restored on a machine.</summary>
    public void OnRestored(Machine machine, long snapshotIndex, LogTerms terms, IEnumerable<StateRow> state)
    {
        for (var index = 1L; index <= snapshotIndex; index++)
        {
            _committedTerms.Add(terms.TermAt(index));
            _committedInTerms.Add(0);
            _holders[terms.PositionAt(index)] = [machine.Name];
        }

        GetDurableTerms(machine).AddRange(_committedTerms.Skip(1));
        _restoredIndex = snapshotIndex;
        _initialState = state.Aggregate(
            ExpectedState.Empty,
            (expected, row) => expected.With(row.Key.Span, new ExpectedWrite(row.Index, row.Value, row.ExpiresAtMs)));
    }

    /// <summary>Tracks the log on a machine's disk, and checks Log Matching for every new entry.</summary>
    public void OnBatchDurable(Machine machine, List<DiskChange> batch)
    {
        foreach (var change in batch)
        {
            switch (change.Family, change.Kind)
            {
                case (ColumnFamily.Log, DiskChangeKind.DeleteRange):
                    OnLogRangeDeleted(machine, change.Key);
                    break;
                case (ColumnFamily.Log, DiskChangeKind.Put):
                    OnEntriesDurable(machine, DecodeLogRow(change.Value));
                    break;
                case (ColumnFamily.Meta, DiskChangeKind.Put) when change.Key.AsSpan().SequenceEqual("applied"u8):
                    OnAppliedIndexDurable(machine, BinaryPrimitives.ReadInt64BigEndian(change.Value));
                    break;
            }
        }
    }

    /// <summary>Checks that an acknowledged entry is on disk.</summary>
    public void OnMessageSent(Machine machine, string to, Message message)
    {
        TrackVote(machine, to, message);
        if (message is not AppendResponse response)
        {
            return;
        }

        var durableIndex = GetDurableTerms(machine).Count - 1;
        if (response.MatchIndex > durableIndex)
        {
            Fail($"Durability: {machine.Name} acknowledged entry {response.MatchIndex}, "
                + $"but its disk ends at {durableIndex}.");
        }
    }

    /// <summary>Records that a machine has lost its disk.</summary>
    public void OnWiped(Machine machine) => _durableTerms.Remove(machine);

    /// <summary>Returns the term of each entry on a machine's disk, by index.</summary>
    public List<long> CopyDurableTerms(Machine machine) => [.. GetDurableTerms(machine)];

    /// <summary>Records that a machine's disk has been replaced by an earlier copy.</summary>
    public void OnRolledBack(Machine machine, DiskCopy copy)
    {
        var terms = GetDurableTerms(machine);
        terms.Clear();
        terms.AddRange(copy.Terms);
    }

    /// <summary>Checks a node's state, and the responses that it has sent, after an iteration of its loop.</summary>
    /// <param name="hasCrashed">Whether the process has died partway through the iteration.</param>
    public void CheckAfterStep(Machine machine, bool hasCrashed = false)
    {
        var raft = machine.Replica!.Raft;
        TrackConfigs(machine, raft);
        CheckRemoved(machine, raft, hasCrashed);
        CheckNotDeposedByRemovedNode(machine);
        if (raft.Role == Role.Leader)
        {
            CheckLeader(machine, raft);
        }

        if (raft.Format > machine.Format)
        {
            Fail($"Format Compatibility: {machine.Name} reads format {machine.Format}, but has format {raft.Format}.");
        }

        CheckNewlyCommitted(machine, raft);
        CheckClock(machine);
        while (_pendingResponseChecks.TryDequeue(out var check))
        {
            check();
        }
    }

    private static void Truncate(List<long> terms, long lastIndex)
    {
        var keptCount = (int)lastIndex + 1;
        if (keptCount < terms.Count)
        {
            terms.RemoveRange(keptCount, terms.Count - keptCount);
        }
    }

    // An empty start key deletes the whole log for a snapshot, and index 0 compacts it. Anything else is a truncation.
    private void OnLogRangeDeleted(Machine machine, byte[] startKey)
    {
        var firstIndex = startKey.Length == 0 ? 1 : BinaryPrimitives.ReadInt64BigEndian(startKey);
        if (firstIndex > 0)
        {
            Truncate(GetDurableTerms(machine), firstIndex - 1);
        }
    }

    // Most rows reach every disk with the same bytes.
    private EntryBatch DecodeLogRow(byte[] row)
    {
        if (!_decodedLogRows.TryGetValue(row, out var batch))
        {
            batch = EntryBatch.Parser.ParseFrom(row);
            _decodedLogRows[row] = batch;
        }

        return batch;
    }

    private void OnEntriesDurable(Machine machine, EntryBatch batch)
    {
        var terms = GetDurableTerms(machine);
        var firstIndex = batch.Entries[0].Index;
        if (firstIndex > terms.Count)
        {
            Fail($"Log Matching: {machine.Name} has entry {firstIndex} right after entry {terms.Count - 1}.");
        }

        Truncate(terms, firstIndex - 1);
        foreach (var entry in batch.Entries)
        {
            OnEntryDurable(machine, entry, previousTerm: terms[^1]);
            terms.Add(entry.Term);
        }
    }

    private void OnEntryDurable(Machine machine, Entry entry, long previousTerm)
    {
        var position = new LogPosition(entry.Term, entry.Index);
        var known = _entries.GetValueOrDefault(position);
        if (entry.Fragment is { } fragment && !ReferenceEquals(known?.Entry, entry))
        {
            world.Count($"fragment {fragment.Type}");
            entry.PackedRows = fragment.Type == Fragment.Types.Kind.Last ? JoinFragments(entry) : ByteString.Empty;
        }

        if (known is null)
        {
            var previous = new LogPosition(previousTerm, entry.Index - 1);
            var durable = new DurableEntry(entry, previous, GetState(previous).Apply(entry));
            _entries[position] = durable;
            _holders[position] = [];
            CheckNewEntry(machine, durable);
        }
        else if (known.Previous.Term != previousTerm || !known.Entry.Equals(entry))
        {
            Fail($"Log Matching: entry {position} on {machine.Name} is {entry} after term {previousTerm}, "
                + $"but on another node it is {known.Entry} after term {known.Previous.Term}.");
        }

        _holders[position].Add(machine.Name);
    }

    private ByteString JoinFragments(Entry last)
    {
        var rows = new List<byte>(last.Fragment.TotalBytes);
        for (var index = last.Fragment.FirstIndex; index < last.Index; index++)
        {
            var data = _entries[new LogPosition(last.Term, index)].Entry.Fragment?.Data ?? ByteString.Empty;
            rows.AddRange(data.Span);
        }

        return UnsafeByteOperations.UnsafeWrap(rows.ToArray().AsMemory(..^last.Fragment.EventsBytes));
    }

    // An installed snapshot covers entries that were never in this machine's log.
    private void OnAppliedIndexDurable(Machine machine, long appliedIndex)
    {
        var terms = GetDurableTerms(machine);
        for (var index = terms.Count; index <= appliedIndex; index++)
        {
            terms.Add(_committedTerms[index]);
            _holders[new LogPosition(_committedTerms[index], index)].Add(machine.Name);
        }
    }

    // Checks Election Safety, and Leader Completeness for the entries that were committed before the election.
    private void CheckLeader(Machine machine, RaftStatus raft)
    {
        if (_leaders.TryGetValue(raft.Term, out var leader))
        {
            if (leader.Name != machine.Name || leader.Incarnation != machine.Incarnation)
            {
                Fail($"Election Safety: both {leader.Name} (incarnation {leader.Incarnation}) and {machine.Name} "
                    + $"(incarnation {machine.Incarnation}) are leader of term {raft.Term}.");
            }

            return;
        }

        leader = new ElectedLeader(machine.Name, machine.Incarnation, raft.Term, raft.Terms, raft.LastIndex);
        _leaders[raft.Term] = leader;
        world.Count("election");
        for (var index = 1; index <= CommitIndex; index++)
        {
            // The deciding vote may arrive so late that a later term has already committed more entries.
            if (_committedInTerms[index] < raft.Term)
            {
                CheckLeaderHasEntry(leader, new LogPosition(_committedTerms[index], index));
            }
        }

        CheckElectionQuorum(machine, raft);
    }

    // Checks that all nodes commit the same entries, and that the leaders of later terms were elected with them.
    private void CheckNewlyCommitted(Machine machine, RaftStatus raft)
    {
        var lastChecked = _lastChecked.GetValueOrDefault(machine);
        var checkedIndex = lastChecked.Incarnation == machine.Incarnation ? lastChecked.CommitIndex : 0;
        for (var index = checkedIndex + 1; index <= raft.CommitIndex; index++)
        {
            var position = raft.Terms.PositionAt(index);
            if (index > CommitIndex)
            {
                OnFirstCommitted(position, raft);
            }
            else if (!IsCommitted(position))
            {
                Fail($"Leader Completeness: entry {index} is committed with term {_committedTerms[(int)index]}, "
                    + $"but {machine.Name} has committed it with term {position.Term}.");
            }
        }

        if (checkedIndex != raft.CommitIndex)
        {
            _lastChecked[machine] = (machine.Incarnation, raft.CommitIndex);
        }
    }

    private void OnFirstCommitted(LogPosition position, RaftStatus raft)
    {
        _committedTerms.Add(position.Term);
        _committedInTerms.Add(raft.Term);
        if (_reportedLost.Contains(position))
        {
            Fail($"Session Consistency: entry {position} was reported as lost, but is now committed.");
        }

        foreach (var leader in _leaders.Values)
        {
            if (leader.Term > raft.Term)
            {
                CheckLeaderHasEntry(leader, position);
            }
        }

        CheckCommitQuorum(position, raft);
        CheckNoEarlierLease(position);
        Committed?.Invoke(_entries[position].Entry, GetState(_entries[position].Previous), GetState(position));
    }

    // Rule 17. This finds a lease that lasts too long even if no client reads from its holder at that moment.
    private void CheckNoEarlierLease(LogPosition committed)
    {
        foreach (var machine in world.Machines)
        {
            if (machine.Replica is { } replica && replica.Reads.HasLease
                && (replica.Raft.Term < committed.Term || !machine.IsLeader))
            {
                Fail($"Linearizability: {machine.Name} uses a lease of an earlier term, but {committed} is committed.");
            }
        }
    }

    private void CheckLeaderHasEntry(ElectedLeader leader, LogPosition committed)
    {
        if (committed.Index > leader.LastIndex || leader.Terms.TermAt(committed.Index) != committed.Term)
        {
            Fail($"Leader Completeness: {leader.Name}, leader of term {leader.Term}, "
                + $"lacks the committed entry {committed}.");
        }
    }

    private ExpectedState GetState(LogPosition position) =>
        position.Index <= _restoredIndex ? _initialState : _entries[position].State;

    private bool IsCommitted(LogPosition position) =>
        position.Index <= CommitIndex && _committedTerms[(int)position.Index] == position.Term;

    private List<long> GetDurableTerms(Machine machine)
    {
        if (!_durableTerms.TryGetValue(machine, out var terms))
        {
            terms = [0];
            _durableTerms[machine] = terms;
        }

        return terms;
    }

    /// <summary>A leader, and its log in the step in which it was elected.</summary>
    private sealed record ElectedLeader(string Name, int Incarnation, long Term, LogTerms Terms, long LastIndex);

    /// <summary>An entry, linked to its predecessor so that uncommitted branches of the log can be traversed.</summary>
    /// <param name="State">The state machine after the entry.</param>
    private sealed record DurableEntry(Entry Entry, LogPosition Previous, ExpectedState State)
    {
        /// <summary>
        /// The entry's writes by stored key. Elements are left out, because their key's metadata changes with them.
        /// </summary>
        public Dictionary<string, StateRow> Writes { get; } = Entry.GetKeyRows()
            .ToDictionary(write => KeyName.ToText(write.Key.Span));
    }
}
