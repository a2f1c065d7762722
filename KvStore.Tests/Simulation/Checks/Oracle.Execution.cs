using KvStore.Node.Execution;

namespace KvStore.Tests.Simulation;

// Checks what concerns several commands, or several keys of one: their order, their atomicity and their times.
internal sealed partial class Oracle
{
    private readonly HashSet<(string Key, LockExpiry Expiry, long Timeline)> _renewed = [];
    private readonly HashSet<(string Key, LockExpiry Expiry, long Timeline)> _foundExpired = [];
    private readonly List<(LogPosition Position, long TimeUs)> _clockReads = [];

    /// <summary>Checks that the commands of one connection have taken effect in the order of their requests.</summary>
    /// <param name="results">The results so far, in that order.</param>
    public void CheckPipelineOrder(string key, IEnumerable<(SimulatedCommand Command, WriteResult Result)> results)
    {
        var latestIndex = 0L;
        foreach (var (command, result) in results)
        {
            // A read must see the earlier writes, and a write must follow what the earlier reads have seen.
            var (index, minIndex) = result switch
            {
                WriteResult.Success success => (success.Index, latestIndex + 1),
                WriteResult.Unchanged => (command.Reads![key].Position.Index, latestIndex),
                _ => (latestIndex, latestIndex),
            };
            if (index < minIndex)
            {
                Fail($"Linearizability: the pipelined command {command.Id} is at index {index}, "
                    + $"but an earlier one of its connection is at {latestIndex}.");
            }

            // A missing key is reported at any index at which it was missing.
            var isMissing = result is WriteResult.Unchanged && command.Reads![key].Value is null;
            if (!isMissing)
            {
                latestIndex = index;
            }

            world.Count($"pipelined {command.Operations[0].Operation} {result.GetType().Name}");
        }
    }

    /// <summary>
    /// Checks that each request of a relayed session has taken effect at most once, in order, and as its reply says.
    /// </summary>
    /// <param name="requests">Every execution of each request.</param>
    /// <param name="answers">For each answered request, the execution whose reply the client has received.</param>
    public void CheckExactlyOnce(string key, List<List<RelayedExecution>> requests, List<RelayedExecution> answers)
    {
        var results = new List<(SimulatedCommand, WriteResult)>();
        for (var i = 0; i < requests.Count; i++)
        {
            var committed = requests[i].FindAll(run => FindCommitted(run) is not null);
            var answer = answers.ElementAtOrDefault(i);
            var expected = answer?.UnloggedResult is null ? answer : null;
            if (committed.Count > 1 || (answer is not null && committed.FirstOrDefault() != expected))
            {
                Fail($"Exactly Once: request {i + 1} has the reply of command {answer?.Command.Id}, but is committed "
                    + $"as [{string.Join(", ", committed.Select(run => run.Command.Id))}].");
            }

            if (answer is not null)
            {
                var (term, index) = FindCommitted(answer) ?? default;
                var success = new WriteResult.Success(index, term, 0, 0, IsCommitted: true, IsDuplicate: true, default);
                results.Add((answer.Command, answer.UnloggedResult ?? success));
            }
        }

        CheckPipelineOrder(key, results);

        LogPosition? FindCommitted(RelayedExecution run) =>
            _loggedCommands.TryGetValue(run.Command.Id, out var position) && IsCommitted(position) ? position : null;
    }

    /// <summary>Returns the term and the cluster time of the leader; zeros if there is none.</summary>
    public (long Term, long TimeMs) CaptureLeaderTime() =>
        world.Leader?.Replica is { } leader ? (leader.Raft.Term, leader.NowMs) : default;

    /// <summary>
    /// Checks that a read under a read index has waited for simulated lag, and has used a time that its leader had
    /// between the request and the response. The other checks take that time on trust.
    /// </summary>
    /// <param name="start">The result of <see cref="CaptureLeaderTime"/> when the request arrived.</param>
    /// <param name="read">The term of the index, and the time of the read.</param>
    public void CheckReadUnderIndex(
        Machine machine, (long Term, long TimeMs) start, (long Term, long TimeMs) read, LogPosition position)
    {
        var end = CaptureLeaderTime();
        var syncMs = Math.Ceiling(world.Leader?.RemainingSyncTime.TotalMilliseconds ?? 0);
        if ((read.Term == start.Term && read.TimeMs < start.TimeMs)
            || (read.Term == end.Term && read.TimeMs > end.TimeMs + syncMs))
        {
            Fail($"Linearizability: {machine.Name} has read at {read}, while its leader went from {start} to {end}.");
        }

        if (IsStillLagging(machine.Name, position))
        {
            Fail($"Write Quorum: {machine.Name} has returned entry {position} before its simulated lag was over.");
        }
    }

    /// <summary>Checks that a command has read several keys linearizably, and as of one position.</summary>
    /// <inheritdoc cref="OnLinearizableRead"/>
    public void OnKeysRead(ClientKnowledge knowledge, List<KeyspaceRead.Key> keys, long readAtMs, LogPosition position)
    {
        foreach (var (name, row, elements) in keys)
        {
            CheckLinearizable(knowledge, name, readAtMs, row, position);
            if (elements is not null)
            {
                CheckElements(elements, position, "Isolation");
            }
        }
    }

    /// <summary>Checks that a command has read a whole database as of one point in time.</summary>
    /// <param name="knowledge">Null unless a leader has confirmed it. Entries may then be out of order.</param>
    public void OnScan(KeyspaceRead read, ClientKnowledge? knowledge) => _pendingResponseChecks.Enqueue(() =>
    {
        var isLinearizable = knowledge is not null;
        world.Count(isLinearizable ? "linearizable long read" : "local long read");
        var listed = string.Join(", ", read.Keys.Select(key => key.Name));
        if (read.Count != read.Keys.Count || read.Keys.Exists(key => key.Row.Value is null))
        {
            Fail($"Isolation: one command has listed [{listed}], but counted {read.Count} keys or not found them all.");
        }

        foreach (var (name, row, elements) in read.Keys)
        {
            CheckValue(name, isLinearizable ? read.Position : row.Position, read.ReadAtMs, row, "Isolation");
            if (elements is not null)
            {
                CheckElements(elements, row.Position, "Isolation");
            }
        }

        if (isLinearizable)
        {
            var expected = string.Join(", ", GetState(read.Position).GetDatabase(read.Database)
                .Where(key => !key.Write.IsExpired(read.ReadAtMs))
                .Select(key => KeyName.Create(read.Database, key.Key)));
            if (listed != expected || !IsCommitted(read.Position))
            {
                Fail($"Linearizability: [{listed}] were listed at {read.Position}, which has [{expected}] "
                    + "or is not committed.");
            }

            foreach (var name in knowledge!.HighestIndexByKey.Keys)
            {
                var row = read.Keys.Find(key => key.Name == name)?.Row ?? default;
                CheckLinearizable(knowledge, name, read.ReadAtMs, row, read.Position);
            }
        }
    });

    /// <summary>Records that a committed write has extended the life of a key or field beyond an expiry.</summary>
    public void OnRenewed(string key, LockExpiry expiry, long term)
    {
        world.Count($"{key} renewed");
        _renewed.Add((key, expiry, GetTimeline(term)));
        CheckNotRevived(key, expiry, term);
    }

    /// <summary>Records that a linearizable read has found a key or field to have reached an expiry.</summary>
    public void OnFoundExpired(string key, LockExpiry expiry, long term)
    {
        world.Count($"{key} found expired");
        _foundExpired.Add((key, expiry, GetTimeline(term)));
        CheckNotRevived(key, expiry, term);
    }

    private void CheckNotRevived(string key, LockExpiry expiry, long term)
    {
        var life = (key, expiry, GetTimeline(term));
        if (_renewed.Contains(life) && _foundExpired.Contains(life))
        {
            Fail($"Linearizability: one client has found {key} expired at {expiry.Ms}, and another has renewed it.");
        }
    }

    private void CheckClockOrder(LogPosition position, long timeUs)
    {
        foreach (var other in _clockReads)
        {
            if (other.Position.Term == position.Term
                && Math.Sign(other.TimeUs - timeUs) != Math.Sign(other.Position.Index - position.Index))
            {
                Fail($"Linearizability: TIME was {other.TimeUs} at {other.Position}, and {timeUs} at {position}.");
            }
        }

        _clockReads.Add((position, timeUs));
    }
}
