using System.Buffers.Binary;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A promise is broken. The message begins with its name.</summary>
internal sealed class GuaranteeViolationException(string message) : Exception(message);

/// <summary>What clients know at one moment.</summary>
/// <param name="HighestIndex">The highest committed version that anybody was told of.</param>
/// <param name="HighestIndexByKey">The same of some keys.</param>
internal sealed record ClientKnowledge(long HighestIndex, IReadOnlyDictionary<string, long> HighestIndexByKey);

/// <summary>
/// Sees all disks, messages and answers at once, which no node does, and holds what happens against the invariants
/// after every step.
/// </summary>
internal sealed class Oracle(World world)
{
    private const long ClockErrorMaxMs = 4_500; // So long an answer may be on its way that tells a new leader the time.

    private readonly Dictionary<(long Index, long Term), (Entry Entry, long TermBefore)> _entries = [];
    private readonly Dictionary<(long Index, long Term), HashSet<string>> _holders = []; // Whose disk ever had it.
    private readonly Dictionary<Machine, List<long>> _terms = []; // Of what is safe on each disk, by index.
    private readonly SortedDictionary<long, (string Leader, LogTerms Terms, long LastIndex)> _elections = [];
    private readonly List<long> _committed = [0]; // The term of each committed entry, by index.
    private readonly List<long> _committedIn = [0]; // Which term's leader has committed it.
    private readonly Queue<Action> _answers = []; // Of this step.
    private readonly HashSet<ulong> _rejected = [];
    private (long Index, Dictionary<string, (long, string)> State) _restored = (0, []);
    private readonly HashSet<ulong> _logged = [];
    private readonly HashSet<LogPosition> _lost = []; // As somebody was told.
    private readonly Dictionary<string, long> _newestOf = [];
    private readonly Dictionary<Machine, (int Life, long Commit)> _checked = [];

    /// <summary>How many entries are committed.</summary>
    public long CommitIndex => _committed.Count - 1;

    /// <summary>The highest committed version that a client was told of.</summary>
    public long NewestSuccess { get; private set; }

    /// <summary>
    /// What clients know when something about these keys begins: whatever is answered to it must not be older.
    /// </summary>
    public ClientKnowledge CaptureClientKnowledge(params IEnumerable<string> keys) =>
        new(NewestSuccess, keys.ToDictionary(key => key, key => _newestOf.GetValueOrDefault(key)));

    /// <summary>What the state holds when everything that is committed is applied.</summary>
    public SortedDictionary<string, (long Version, string Value)> ExpectedState()
    {
        var state = new SortedDictionary<string, (long, string)>(_restored.State, StringComparer.Ordinal);
        for (var index = (int)_restored.Index + 1; index < _committed.Count; index++)
        {
            foreach (var write in WritesOf(_entries[(index, _committed[index])].Entry))
            {
                if (write.IsDelete)
                {
                    state.Remove(write.Key.ToStringUtf8());
                }
                else
                {
                    state[write.Key.ToStringUtf8()] = (index, write.Value.ToStringUtf8());
                }
            }
        }

        return state;
    }

    /// <summary>
    /// A machine begins on a restored snapshot, which ends at an index: that is where this cluster begins.
    /// </summary>
    public void OnRestored(Machine machine, long index, LogTerms terms, IEnumerable<StateRow> state)
    {
        for (var at = 1L; at <= index; at++)
        {
            _committed.Add(terms.TermAt(at));
            _committedIn.Add(0);
            _holders[(at, terms.TermAt(at))] = [machine.Name];
        }

        TermsOf(machine).AddRange(_committed.Skip(1));
        _restored = (index, state.ToDictionary(
            row => Encoding.UTF8.GetString(row.Key.Span), row => (row.Index, Encoding.UTF8.GetString(row.Value.Span))));
    }

    /// <summary>Stops the simulation.</summary>
    public void Fail(string message)
    {
        world.Trace(message);
        throw new GuaranteeViolationException(message);
    }

    /// <summary>SAME LOG, over whatever has become safe on some disk.</summary>
    public void OnBatchDurable(Machine machine, List<DiskChange> batch)
    {
        var terms = TermsOf(machine);
        foreach (var change in batch)
        {
            if (change is { Family: ColumnFamily.Log, Kind: DiskChangeKind.DeleteRange })
            {
                // All of it, when a snapshot comes.
                var from = change.Key.Length == 0 ? 1 : BinaryPrimitives.ReadInt64BigEndian(change.Key);
                Cut(terms, from == 0 ? terms.Count : from - 1); // From 0 on, it is the beginning that goes.
            }
            else if (change is { Family: ColumnFamily.Log, Kind: DiskChangeKind.Put })
            {
                var entries = EntryBatch.Parser.ParseFrom(change.Value).Entries;
                if (entries[0].Index > terms.Count)
                {
                    Fail($"SAME LOG: {machine.Name} has entry {entries[0].Index} after {terms.Count - 1}.");
                }

                Cut(terms, entries[0].Index - 1);
                foreach (var entry in entries)
                {
                    EntrySafe(machine, entry, terms[^1]);
                    terms.Add(entry.Term);
                }
            }
            else if (change is { Family: ColumnFamily.Meta, Kind: DiskChangeKind.Put }
                && change.Key.AsSpan().SequenceEqual("applied"u8))
            {
                // With a snapshot come entries that the log never had here.
                for (var index = terms.Count; index <= BinaryPrimitives.ReadInt64BigEndian(change.Value); index++)
                {
                    terms.Add(_committed[index]);
                    _holders[(index, _committed[index])].Add(machine.Name);
                }
            }
        }
    }

    /// <summary>DURABLE: a node says that it has an entry only when that is safe.</summary>
    public void OnMessageSent(Machine machine, Message message)
    {
        var said = (message as AppendResponse)?.MatchIndex ?? 0;
        if (said >= TermsOf(machine).Count)
        {
            Fail(
                $"DURABLE: {machine.Name} says that it has entry {said}, and its disk ends at {TermsOf(machine).Count - 1}.");
        }
    }

    /// <summary>A disk is gone.</summary>
    public void OnWiped(Machine machine) => _terms.Remove(machine);

    /// <summary>ONE LEADER and COMMITTED STAYS, after each step of a node.</summary>
    public void CheckAfterStep(Machine machine)
    {
        var core = machine.Replica!.Raft;
        var me = $"{machine.Name}, process {machine.Incarnation}";
        if (core.Role == Role.Leader && !_elections.ContainsKey(core.Term))
        {
            _elections[core.Term] = (me, core.Terms, core.LastIndex);
            world.Count("election");
            for (var index = 1; index < _committed.Count; index++)
            {
                // The last vote may have come so late that a newer term has begun, which commits more.
                if (_committedIn[index] < core.Term)
                {
                    CheckHas(core.Term, index, _committed[index]);
                }
            }
        }
        else if (core.Role == Role.Leader && _elections[core.Term].Leader != me)
        {
            Fail($"ONE LEADER: term {core.Term} is led by {_elections[core.Term].Leader}, and by {me}.");
        }

        if (core.Format > machine.Format)
        {
            Fail($"FORMAT: {me} reads up to {machine.Format}, and was given {core.Format}.");
        }

        var before = _checked.TryGetValue(machine, out var at) && at.Life == machine.Incarnation ? at.Commit : 0;
        for (var index = before + 1; index <= core.CommitIndex; index++)
        {
            var term = core.Terms.TermAt(index);
            if (index < _committed.Count && _committed[(int)index] != term)
            {
                Fail(
                    $"COMMITTED STAYS: entry {index} is committed with term {_committed[(int)index]}, and on {me} with term {term}.");
            }

            if (index == _committed.Count)
            {
                _committed.Add(term);
                _committedIn.Add(core.Term);
                if (_lost.Contains(new LogPosition(term, index)))
                {
                    Fail($"SESSION: entry {index} of term {term} was said to be lost, and is committed now.");
                }

                foreach (var later in _elections.Keys.Where(later => later > core.Term))
                {
                    CheckHas(later, index, term);
                }
            }
        }

        _checked[machine] = (machine.Incarnation, core.CommitIndex);
        CheckClock(machine);
        while (_answers.TryDequeue(out var check))
        {
            check();
        }
    }

    /// <summary>HONEST and QUORUM: what a client is told is so.</summary>
    /// <param name="leader">Who answered.</param>
    /// <param name="command">The write.</param>
    /// <param name="before">What clients knew of its keys when it began.</param>
    /// <param name="result">The answer.</param>
    public void OnWriteResult(Machine leader, SimulatedCommand command, ClientKnowledge before, WriteResult result) =>
        _answers.Enqueue(() => CheckAnswer(leader, command, before, result));

    /// <summary>HONEST: settings that a client is told to be in force survive every failover.</summary>
    public void OnSettingsResult(WriteResult result) => _answers.Enqueue(() =>
    {
        if (result is WriteResult.Success success
            && (success.Version >= _committed.Count || _committed[(int)success.Version] != success.Term))
        {
            Fail(
                $"HONEST: new settings are said to be in force, and entry {success.Version} of term {success.Term} is not committed.");
        }
    });

    /// <summary>
    /// LATEST: together with the writes, these reads are linearizable. The log has them in their order.
    /// </summary>
    /// <param name="before">What clients knew when the read began.</param>
    /// <param name="key">What was read.</param>
    /// <param name="atMs">When, in the cluster's time.</param>
    /// <param name="outcome">Whether it was answered.</param>
    /// <param name="read">The answer.</param>
    public void OnLatestRead(ClientKnowledge before, string key, long atMs, ReadOutcome outcome, ReadResult read) =>
        _answers.Enqueue(() =>
        {
            world.Count($"latest read {outcome}");
            if (outcome == ReadOutcome.Ready)
            {
                CheckLatest(before, key, atMs, read, read.Position);
            }
        });

    /// <summary>
    /// SESSION: an answer is what the log holds up to its token, and there is all that the session has seen before. So
    /// it reads its own writes, never goes back in time, and sees nothing without what came before it.
    /// </summary>
    /// <param name="after">The token of the session's last answer.</param>
    /// <param name="key">What was read.</param>
    /// <param name="atMs">When, in the cluster's time.</param>
    /// <param name="read">The answer.</param>
    /// <returns>The session's token from now on.</returns>
    public LogPosition OnSessionRead(LogPosition after, string key, long atMs, ReadResult read)
    {
        var token = after.Max(read.Position);
        if (!Contains(token, after))
        {
            Fail($"SESSION: {token} is no later place in the log that had {after}.");
        }

        CheckValue(key, token, atMs, read, "SESSION");
        return token;
    }

    /// <summary>A session was told that what it has seen was lost.</summary>
    public void OnSessionLost(LogPosition seen)
    {
        _lost.Add(seen);
        if (seen.Index < _committed.Count && _committed[(int)seen.Index] == seen.Term)
        {
            Fail($"SESSION: {seen} is said to be lost, and is committed.");
        }
    }

    // TIME: one wall clock at most is wrong at a time, so whoever knows the cluster's time knows the true one. A
    // follower may have heard of it late, and is behind until the leader speaks again.
    private void CheckClock(Machine machine)
    {
        var errorMs = machine.Replica!.NowMs - world.Time.NowMs;
        var isOff = errorMs > ClockErrorMaxMs || (machine.IsLeader && errorMs < -ClockErrorMaxMs);
        if (isOff && machine.Replica.Raft.Clock.IsSynchronized && _restored.Index == 0)
        {
            Fail($"TIME: the clock of {machine.Name} is off by {errorMs} ms.");
        }
    }

    private void CheckLatest(ClientKnowledge before, string key, long atMs, ReadResult read, LogPosition at)
    {
        if (at.Index >= _committed.Count || _committed[(int)at.Index] != at.Term)
        {
            Fail($"LATEST: {key} was read at {at}, which is not committed.");
        }

        var version = CheckValue(key, at, atMs, read, "LATEST");
        if (version < before.HighestIndexByKey[key])
        {
            Fail(
                $"LATEST: {key} has version {version} in a read that began when version {before.HighestIndexByKey[key]} was known.");
        }

        Learn(key, version);
    }

    // The newest version of a key up to a place in the log, which must be what was read, unless it had ended by then.
    private long CheckValue(string key, LogPosition at, long atMs, ReadResult read, string promise)
    {
        Entry? newest = null;
        for (; newest is null && at.Index > 0; at = Previous(at))
        {
            newest = WritesOf(_entries[(at.Index, at.Term)].Entry)
                .FirstOrDefault(write => write.Key.ToStringUtf8() == key);
        }

        var hasEnded = newest?.ExpiresAtMs is > 0 and var endsAtMs && endsAtMs <= atMs;
        if (hasEnded)
        {
            world.Count("value had ended");
        }

        var isRight = newest is null or { IsDelete: true } || hasEnded
            ? read.Value is null
            : read.Value is { } value
                && newest.Index == read.Position.Index
                && newest.Value.Span.SequenceEqual(value.Span);
        if (!isRight)
        {
            Fail($"{promise}: {key} was read as {read}, and up to there the log has {newest}.");
        }

        return newest?.Index ?? 0;
    }

    private bool Contains(LogPosition log, LogPosition earlier)
    {
        while (log.Index > earlier.Index)
        {
            log = Previous(log);
        }

        return log == earlier;
    }

    private LogPosition Previous(LogPosition at) => new(_entries[(at.Index, at.Term)].TermBefore, at.Index - 1);

    private void Learn(string key, long version)
    {
        _newestOf[key] = Math.Max(version, _newestOf.GetValueOrDefault(key));
        NewestSuccess = Math.Max(NewestSuccess, version);
    }

    private void CheckAnswer(Machine leader, SimulatedCommand command, ClientKnowledge before, WriteResult result)
    {
        world.Count($"write {result.GetType().Name}");
        var id = command.Id;
        var mayRepeat = command.IsIdempotent;
        if (result is WriteResult.Unchanged unchanged)
        {
            foreach (var (key, read) in command.Reads!)
            {
                CheckLatest(before, key, command.ExecutedAtMs, read, unchanged.At);
            }
        }

        if (result
            is WriteResult.Rejected or WriteResult.NotLeader or WriteResult.Unchanged or WriteResult.IdempotencyConflict
                or WriteResult.SessionLost && !mayRepeat)
        {
            _rejected.Add(id);
            if (_logged.Contains(id))
            {
                Fail($"HONEST: {id} was rejected, and is in a log.");
            }
        }

        if (result is not WriteResult.Success success)
        {
            return;
        }

        var holders = _holders.GetValueOrDefault((success.Version, success.Term)) ?? [];
        if (!holders.Contains(leader.Name))
        {
            Fail($"DURABLE: {success}, and it is not on the disk of {leader.Name}, which says so.");
        }

        // A node that was started anew, or has cut the entry since, had confirmed what was true.
        var showing = holders.Where(holder => !(world.GetMachine(holder).Replica?.Raft is { } core
            && core.PersistedIndex >= success.Version && core.Terms.TermAt(success.Version) == success.Term
            && !core.IsVisible(success.Version)));
        if (showing.Count() - 1 < success.WriteQuorum || success.ReplicatedTo < success.WriteQuorum)
        {
            Fail($"QUORUM: {success}, and only {string.Join(", ", showing)} have had it on disk and show it.");
        }

        if (_entries[(success.Version, success.Term)].Entry.Fingerprint != id)
        {
            Fail($"HONEST: {success} for {id}, and that entry is {_entries[(success.Version, success.Term)].Entry}.");
        }

        // ISOLATED: nothing came between what a command read and what it wrote. A repetition is answered without being
        // decided.
        if (!success.IsDuplicate && command.Reads is { } reads)
        {
            var (entry, termBefore) = _entries[(success.Version, success.Term)];
            foreach (var (key, read) in reads)
            {
                CheckValue(
                    key, new LogPosition(termBefore, success.Version - 1), command.ExecutedAtMs, read, "ISOLATED");
            }

            var written = WritesOf(entry).ToDictionary(
                write => write.Key.ToStringUtf8(), write => write.IsDelete ? null : write.Value.ToStringUtf8());
            if (!written.ToHashSet().SetEquals(command.Changes))
            {
                Fail(
                    $"ISOLATED: {command} was decided to change {string.Join(", ", command.Changes)}, and the entry is {entry}.");
            }
        }

        if (!success.IsCommitted)
        {
            if (command.MustCommit)
            {
                Fail($"HONEST: {success} for a client to whom success means committed.");
            }

            world.Count("success without commit");
            return;
        }

        if (success.Version >= _committed.Count || _committed[(int)success.Version] != success.Term)
        {
            Fail($"HONEST: {success}, and it is not committed.");
        }

        if (!mayRepeat && success.Version <= before.HighestIndex)
        {
            Fail(
                $"COMMITTED STAYS: {success} for a write that began when version {before.HighestIndex} was already answered.");
        }

        foreach (var write in WritesOf(_entries[(success.Version, success.Term)].Entry))
        {
            Learn(write.Key.ToStringUtf8(), success.Version);
        }
    }

    private void EntrySafe(Machine machine, Entry entry, long termBefore)
    {
        var id = (entry.Index, entry.Term);
        if (!_entries.TryGetValue(id, out var known))
        {
            _entries[id] = (entry, termBefore);
            _holders[id] = [];
            _logged.Add(entry.Fingerprint);
            if (_rejected.Contains(entry.Fingerprint))
            {
                Fail($"HONEST: {entry} was rejected, and is in the log of {machine.Name}.");
            }

            if (entry.Fingerprint == 0)
            {
                CheckEnds(entry, termBefore);
            }
        }
        else if (known.TermBefore != termBefore || !known.Entry.Equals(entry))
        {
            Fail(
                $"SAME LOG: entry {entry.Index} of term {entry.Term} on {machine.Name} is {entry} after term {termBefore}; "
                    + $"elsewhere it is {known.Entry} after term {known.TermBefore}.");
        }

        _holders[id].Add(machine.Name);
    }

    private void CheckHas(long term, long index, long entryTerm)
    {
        var (leader, terms, lastIndex) = _elections[term];
        if (index > lastIndex || terms.TermAt(index) != entryTerm)
        {
            Fail(
                $"COMMITTED STAYS: {leader} leads term {term} and lacks entry {index} of term {entryTerm}, which is committed.");
        }
    }

    private List<long> TermsOf(Machine machine)
    {
        if (!_terms.TryGetValue(machine, out var terms))
        {
            _terms[machine] = terms = [0];
        }

        return terms;
    }

    // What no client has asked for is the leader's: it deletes what has ended, and nothing else.
    private void CheckEnds(Entry entry, long termBefore)
    {
        foreach (var write in WritesOf(entry))
        {
            world.Count("ended value deleted");
            CheckValue(
                write.Key.ToStringUtf8(),
                new LogPosition(termBefore, entry.Index - 1),
                entry.TimeMs,
                default,
                "EXPIRY");
        }
    }

    // Elements of collections change with what stands under their keys.
    private static IEnumerable<Entry> WritesOf(Entry entry) =>
        entry.Writes.Where(write => !ElementRow.IsElementKey(write.Key.Span));

    private static void Cut(List<long> terms, long lastIndex)
    {
        if (lastIndex + 1 < terms.Count)
        {
            terms.RemoveRange((int)lastIndex + 1, terms.Count - (int)lastIndex - 1);
        }
    }
}
