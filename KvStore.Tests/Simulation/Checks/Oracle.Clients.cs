using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

// Checks the responses that clients receive against the log.
internal sealed partial class Oracle
{
    // Responses are checked at the end of the step, when the oracle has seen what the step has committed.
    private readonly Queue<Action> _pendingResponseChecks = [];

    private readonly HashSet<ulong> _rejectedCommandIds = [];
    private readonly Dictionary<ulong, LogPosition> _loggedCommands = []; // With the latest entry of each.
    private readonly HashSet<LogPosition> _reportedLost = [];
    private readonly Dictionary<string, long> _highestObservedIndexByKey = [];
    private long _highestObservedIndex;

    /// <summary>How often a client has been told that its write is committed.</summary>
    public long CommittedSuccessCount { get; private set; }

    /// <summary>Captures what clients have observed at the start of a request for the given keys.</summary>
    public ClientKnowledge CaptureClientKnowledge(params IEnumerable<string> keys) => new(
        _highestObservedIndex, keys.ToDictionary(key => key, key => _highestObservedIndexByKey.GetValueOrDefault(key)));

    /// <summary>Captures what clients have observed at the start of a request for a whole database.</summary>
    public ClientKnowledge CaptureClientKnowledge(int database) =>
        CaptureClientKnowledge(_highestObservedIndexByKey.Keys.Where(key => KeyName.Parse(key).Database == database));

    /// <summary>Checks that the result of a write is accurate.</summary>
    /// <param name="machine">The node that has responded.</param>
    /// <param name="knowledge">What clients had observed when the write started.</param>
    public void OnWriteResult(
        Machine machine, SimulatedCommand command, ClientKnowledge knowledge, WriteResult result) =>
        _pendingResponseChecks.Enqueue(() => CheckWriteResult(machine, command, knowledge, result));

    /// <summary>Checks that a successful settings change is committed.</summary>
    public void OnSettingsResult(WriteResult result) => _pendingResponseChecks.Enqueue(() =>
    {
        if (result is WriteResult.Success success && !IsCommitted(GetPosition(success)))
        {
            Fail($"Accurate Outcomes: a settings change succeeded, but entry {GetPosition(success)} is not committed.");
        }
    });

    /// <summary>Checks that a <i>latest</i> read is linearizable, using the log as the order of writes.</summary>
    /// <param name="knowledge">What clients had observed when the read started.</param>
    /// <param name="readAtMs">The cluster time of the read.</param>
    public void OnLinearizableRead(
        ClientKnowledge knowledge, string key, long readAtMs, ReadOutcome outcome, ReadResult read) =>
        _pendingResponseChecks.Enqueue(() =>
        {
            world.Count($"latest read {outcome}");
            if (outcome == ReadOutcome.Ready)
            {
                CheckLinearizable(knowledge, key, readAtMs, read, read.Position);
            }
        });

    /// <summary>Checks the linearizability of a read that a leader has answered between two steps.</summary>
    /// <inheritdoc cref="OnLinearizableRead"/>
    public void OnImmediateRead(ClientKnowledge knowledge, string key, long readAtMs, ReadResult read)
    {
        world.Count("lease read without waiting");
        CheckLinearizable(knowledge, key, readAtMs, read, read.Position);
    }

    /// <summary>
    /// Checks that a session read returns the value as of its new token, and that the new token extends the old one.
    /// Together these imply read-your-writes, monotonic reads and consistent prefix reads.
    /// </summary>
    /// <param name="token">The session's token before the read.</param>
    /// <param name="readAtMs">The cluster time of the read.</param>
    /// <returns>The session's new token.</returns>
    public LogPosition OnSessionRead(LogPosition token, string key, long readAtMs, ReadResult read)
    {
        var newToken = token.Max(read.Position);
        if (!IsPrefixOf(token, newToken))
        {
            Fail($"Session Consistency: the log up to {newToken} does not contain the previous token {token}.");
        }

        CheckValue(key, newToken, readAtMs, read, "Session Consistency");
        return newToken;
    }

    /// <summary>Checks that elements were read as of a log position.</summary>
    public void CheckElements(ElementRead read, LogPosition position, string guarantee)
    {
        world.Count("elements read");
        if (!read.Matches(GetState(position)))
        {
            Fail($"{guarantee}: the collection {Convert.ToHexString(read.Id.Span)} was read as {read}, "
                + $"but at {position} it has {GetState(position).GetElements(read.Id.Span).Count} rows or other ones.");
        }
    }

    /// <summary>Checks that a scan and a count of the keys reflect exactly the entries visible on a node.</summary>
    /// <param name="readAtMs">The cluster time of the read.</param>
    public void OnKeyspaceRead(Machine machine, int database, long readAtMs, List<string> keys, KeyCounts counts)
    {
        world.Count("keyspace read");
        var expected = GetVisibleState(machine).GetDatabase(database)
            .Where(key => !key.Write.IsExpired(readAtMs))
            .ToList();
        if (!keys.SequenceEqual(expected.Select(key => key.Key))
            || counts.Keys != expected.Count
            || counts.KeysWithExpiry != expected.Count(key => key.Write.ExpiresAtMs > 0))
        {
            Fail($"Session Consistency: {machine.Name} has listed the keys [{string.Join(", ", keys)}] and {counts}, "
                + $"but its visible entries give [{string.Join(", ", expected)}].");
        }
    }

    /// <summary>Checks that an entry reported to a session as lost is not committed, now or later.</summary>
    public void OnSessionLost(LogPosition token)
    {
        _reportedLost.Add(token);
        if (IsCommitted(token))
        {
            Fail($"Session Consistency: entry {token} was reported as lost, but is committed.");
        }
    }

    private static LogPosition GetPosition(WriteResult.Success success) => new(success.Term, success.Index);

    // Lag makes entries visible out of order, so the state may be one that no log position has.
    private ExpectedState GetVisibleState(Machine machine)
    {
        var cache = machine.Store!.State.Cache;
        var appliedIndex = (int)cache.Entries.AppliedIndex;
        var state = GetState(new LogPosition(_committedTerms[appliedIndex], appliedIndex));
        foreach (var entry in cache.Entries.Items)
        {
            if (entry.IsVisible)
            {
                state = state.Apply(entry.Entry);
            }
        }

        return state;
    }

    // Checks an entry when it first reaches any disk.
    private void CheckNewEntry(Machine machine, DurableEntry durable)
    {
        var entry = durable.Entry;
        _loggedCommands[entry.Fingerprint] = new LogPosition(entry.Term, entry.Index);
        if (_rejectedCommandIds.Contains(entry.Fingerprint))
        {
            Fail($"Accurate Outcomes: {entry} was rejected, but is in the log of {machine.Name}.");
        }

        // Any other entry that no client has requested may only delete keys that have expired or belong to no database.
        // ShardOracle checks the entries of a move.
        if (entry.EvictedKeyCount > 0 && entry.IsWrite)
        {
            CheckEviction(durable);
        }
        else if (entry.Fingerprint == 0 && (entry.SlotChange == SlotChange.None || Committed is null))
        {
            foreach (var (storedKey, write) in durable.Writes)
            {
                if (write is { IsDeleted: false, Type: DataType.Hash })
                {
                    CheckOnlyExpiredFieldsDeleted(durable, CollectionMetadata.Parser.ParseFrom(write.Value.Span));
                    continue;
                }

                var key = durable.State.Resolve(storedKey);
                world.Count(key is null ? "abandoned key deleted" : "expired key deleted");
                if (key is not null)
                {
                    CheckValue(key, durable.Previous, entry.TimeMs, read: default, "Active Expiration");
                }
            }
        }
    }

    // A key of a database without a policy never disappears, nor does a key without a TTL under a volatile policy.
    private void CheckEviction(DurableEntry durable)
    {
        var before = GetState(durable.Previous);
        foreach (var (storedKey, write) in durable.Writes)
        {
            world.Count("key evicted");
            if (before.Resolve(storedKey) is not { } key || !write.IsDeleted)
            {
                Fail($"Durability: the eviction {durable.Entry} writes a key, or deletes one of no database.");
                return;
            }

            var policy = GetPolicy(before, KeyName.Parse(key).Database);
            var isVolatile = policy.StartsWith("volatile-", StringComparison.Ordinal);
            if (policy == "noeviction" || (isVolatile && before.Find(key).ExpiresAtMs == 0))
            {
                Fail($"Durability: {durable.Entry} evicts {key}, whose database has the policy {policy}.");
            }
        }
    }

    // The first that is set applies. This does not use the product's groups, which are under test.
    private string GetPolicy(ExpectedState state, int database)
    {
        var candidates =
            from scope in new int?[] { database, null }
            from stored in state.Catalog.Eviction.Encode().Concat(world.Options.Eviction.Encode())
            where stored.HasPolicy && (stored.HasDatabase ? stored.Database : null) == scope
            select ((EvictionPolicy)stored.Policy).Name;
        return candidates.FirstOrDefault("noeviction");
    }

    // The names in a hash's expiry index start with the time.
    private void CheckOnlyExpiredFieldsDeleted(DurableEntry durable, CollectionMetadata hash)
    {
        world.Count("expired field deleted");
        var before = GetState(durable.Previous);
        var deleted = before.GetElements(hash.ExpiryIndexId.Span).Keys
            .Except(durable.State.GetElements(hash.ExpiryIndexId.Span).Keys)
            .Select(name => FieldExpiryRow.GetExpiry(Convert.FromHexString(name)))
            .ToList();
        if (deleted.Exists(expiryMs => expiryMs > durable.Entry.TimeMs)
            || before.GetElements(hash.Id.Span).Count - durable.State.GetElements(hash.Id.Span).Count != deleted.Count)
        {
            Fail($"Active Expiration: {durable.Entry} deletes a field that has not expired.");
        }
    }

    private void CheckWriteResult(
        Machine machine, SimulatedCommand command, ClientKnowledge knowledge, WriteResult result)
    {
        world.Count($"write {result.GetType().Name}");
        switch (result)
        {
            case WriteResult.Success success:
                CheckWriteQuorum(machine, success);
                CheckEntryMatchesCommand(command, success);
                CheckCommitStatus(command, knowledge, success);
                CheckDefaultWriteQuorumCommits(machine, success);
                break;
            case WriteResult.Unchanged unchanged:
                foreach (var (key, read) in command.Reads!)
                {
                    CheckLinearizable(knowledge, key, command.ExecutedAtMs, read, unchanged.At);
                }

                CheckNeverLogged(command);
                break;
            case WriteResult.Rejected { ExceedsSizeLimit: true }:
                world.Count("write refused by limit");
                if (!(command.AddsData || command.Operations is [(_, KeyOperation.Move)])
                    || command.Keys.All(key => KeyName.Parse(key).Database == 0))
                {
                    Fail($"Availability: a limit refused command {command.Id}, which adds nothing to its database.");
                }

                CheckNeverLogged(command);
                break;
            case WriteResult.Rejected { IsOutOfSpace: true }:
                world.Count("write refused by quota");
                if (!command.AddsData)
                {
                    Fail($"Availability: the quota refused command {command.Id}, which adds no data.");
                }

                CheckNeverLogged(command);
                break;
            case WriteResult.Rejected or WriteResult.NotLeader:
            case WriteResult.IdempotencyConflict or WriteResult.SessionLost:
                CheckNeverLogged(command);
                break;
        }
    }

    private void CheckNeverLogged(SimulatedCommand command)
    {
        // With an idempotency key, another attempt with the same ID may be logged.
        if (!command.IsIdempotent)
        {
            CheckNeverLogged(command.Id);
        }
    }

    private void CheckNeverLogged(ulong commandId)
    {
        _rejectedCommandIds.Add(commandId);
        if (_loggedCommands.ContainsKey(commandId))
        {
            Fail($"Accurate Outcomes: command {commandId} was rejected, but is in a log.");
        }
    }

    private void CheckWriteQuorum(Machine machine, WriteResult.Success success)
    {
        var position = GetPosition(success);
        var holders = _holders.GetValueOrDefault(position) ?? [];
        if (!holders.Contains(machine.Name))
        {
            Fail($"Durability: {machine.Name} responded with {success}, but has not persisted the entry.");
        }

        var visibleOn = holders.Where(holder => !IsStillLagging(holder, position)).ToList();
        var followerCount = visibleOn.Count(name => name != machine.Name && CountsTowardsWriteQuorum(name, position));
        if (followerCount < success.WriteQuorum || success.ReplicatedTo < success.WriteQuorum)
        {
            Fail($"Write Quorum: {success}, but the entry was only visible on {string.Join(", ", visibleOn)}.");
        }
    }

    // A node that has since crashed or truncated the entry is not lagging: its acknowledgement may have been valid.
    private bool IsStillLagging(string name, LogPosition position) =>
        world.GetMachine(name).Replica?.Raft is { } raft
        && raft.PersistedIndex >= position.Index
        && raft.Terms.TermAt(position.Index) == position.Term
        && !raft.State.Visibility.Entries.Contains(position.Index);

    // Checks that the entry is the command's, and that no other write came between the command's reads and its writes.
    private void CheckEntryMatchesCommand(SimulatedCommand command, WriteResult.Success success)
    {
        var durable = _entries[GetPosition(success)];
        if (durable.Entry.Fingerprint != command.Id)
        {
            Fail($"Accurate Outcomes: command {command.Id} got {success}, but that entry is {durable.Entry}.");
        }

        // A duplicate gets the result of the earlier attempt, whatever this attempt has read.
        if (success.IsDuplicate || command.Reads is null)
        {
            return;
        }

        foreach (var (key, read) in command.Reads)
        {
            CheckValue(key, durable.Previous, command.ExecutedAtMs, read, "Isolation");
        }

        if (command.ClockUs > 0)
        {
            CheckClockOrder(GetPosition(success), command.ClockUs);
        }

        command.ElementReads.ForEach(read => CheckElements(read, durable.Previous, "Isolation"));
        if (command.DeletesAll)
        {
            world.Count("all keys deleted");
            if (durable.State.StoredKeys.Any())
            {
                Fail($"Isolation: {durable.Entry} should delete all keys, but some remain.");
            }

            return;
        }

        if (command.Operations is [(var name, KeyOperation.SwapDatabase or KeyOperation.FlushDatabase) only])
        {
            CheckDatabases(durable, KeyName.Parse(name).Database, only.Operation == KeyOperation.SwapDatabase);
            return;
        }

        var logged = durable.Writes.ToDictionary(
            write => durable.State.Resolve(write.Key) ?? $"abandoned {write.Key}",
            write => write.Value.IsDeleted ? null : Encoding.UTF8.GetString(write.Value.Value.Span));
        if (logged.Count != command.Changes.Count || !command.Changes.All(logged.Contains))
        {
            Fail($"Isolation: {command} wrote {string.Join(", ", command.Changes)}, but its entry is {durable.Entry}.");
        }
    }

    // Checks that an entry swaps a database with the next one or empties it, and leaves the others as they were.
    private void CheckDatabases(DurableEntry durable, int target, bool isSwap)
    {
        world.Count(isSwap ? "databases swapped" : "database flushed");
        var before = GetState(durable.Previous);
        var expected = Enumerable.Range(0, KeyName.DatabaseCount).Select(before.GetDatabase).ToList();
        var next = KeyName.GetNextDatabase(target);
        expected[target] = isSwap ? before.GetDatabase(next) : [];
        expected[next] = before.GetDatabase(isSwap ? target : next);
        for (var database = 0; database < expected.Count; database++)
        {
            if (!expected[database].ToHashSet().SetEquals(durable.State.GetDatabase(database)))
            {
                Fail($"Isolation: {durable.Entry} leaves the wrong keys in database {database}.");
            }
        }
    }

    // A retry is exempt, because the operator may have chosen a write quorum since the entry was logged.
    private void CheckDefaultWriteQuorumCommits(Machine machine, WriteResult.Success success)
    {
        if (success is { IsCommitted: false, IsDuplicate: false }
            && machine.Replica?.Raft is { } raft
            && raft.Term == success.Term
            && raft.State.Log.ConfigAt(success.Index) is { Settings.IsWriteQuorumDefault: true })
        {
            Fail($"Write Quorum: {success} for a write with the default, which requires a commit.");
        }
    }

    private void CheckCommitStatus(SimulatedCommand command, ClientKnowledge knowledge, WriteResult.Success success)
    {
        if (!success.IsCommitted)
        {
            if (command.RequiresCommit)
            {
                Fail($"Accurate Outcomes: {success} for a command that requires a commit.");
            }

            world.Count("success without commit");
            return;
        }

        CommittedSuccessCount++;
        var position = GetPosition(success);
        if (!IsCommitted(position))
        {
            Fail($"Accurate Outcomes: {success}, but the entry is not committed.");
        }

        if (!command.IsIdempotent && position.Index <= knowledge.HighestIndex)
        {
            Fail($"Leader Completeness: {success} for a write that started after index {knowledge.HighestIndex} "
                + "had been reported as committed.");
        }

        // A swap or flush also changes keys that its entry does not name.
        var durable = _entries[position];
        var state = durable.State;
        var names = durable.Entry.DeletesAll || state.Catalog.Index == position.Index
            ? state.Keys.Keys.Select(state.Resolve).OfType<string>().Union(_highestObservedIndexByKey.Keys)
            : durable.Writes.Keys.Select(state.Resolve).OfType<string>();
        foreach (var name in names.Where(name => state.Find(name).Index == position.Index).ToList())
        {
            RecordObserved(name, position.Index);
        }
    }

    private void CheckLinearizable(
        ClientKnowledge knowledge, string key, long readAtMs, ReadResult read, LogPosition position)
    {
        if (!IsCommitted(position))
        {
            Fail($"Linearizability: {key} was read at {position}, which is not committed.");
        }

        var index = CheckValue(key, position, readAtMs, read, "Linearizability");
        if (index < knowledge.HighestIndexByKey[key])
        {
            Fail($"Linearizability: a read of {key} returned the write at index {index}, "
                + $"although the write at index {knowledge.HighestIndexByKey[key]} had already been observed.");
        }

        RecordObserved(key, index);
    }

    // Checks that a read returned the key's last write up to a position, or nothing if the key was deleted or expired.
    // Returns the index of that write, or 0 if there is none.
    private long CheckValue(string key, LogPosition position, long readAtMs, ReadResult read, string guarantee)
    {
        var write = GetState(position).Find(key);
        var isExpired = write.IsExpired(readAtMs);
        if (isExpired)
        {
            world.Count("expired key read");
        }

        var isCorrect = write.Value is not { } written || isExpired
            ? read.Value is null
            : read.Value is { } value
                && write.Index == read.Position.Index
                && written.Span.SequenceEqual(value.Span);
        if (!isCorrect)
        {
            Fail($"{guarantee}: {key} was read as {read}, but its last write up to {position} is {write}.");
        }

        return write.Index;
    }

    private bool IsPrefixOf(LogPosition prefix, LogPosition position)
    {
        while (position.Index > prefix.Index)
        {
            position = _entries[position].Previous;
        }

        return position == prefix;
    }

    private void RecordObserved(string key, long index)
    {
        _highestObservedIndexByKey[key] = Math.Max(index, _highestObservedIndexByKey.GetValueOrDefault(key));
        _highestObservedIndex = Math.Max(_highestObservedIndex, index);
    }
}
