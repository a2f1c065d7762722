using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// On the leader, keeps databases within their limits (Rule 24 in docs/replication.md). It submits commands that delete
/// keys, and holds back the writes that outrun them. Used only on the replication loop.
/// </summary>
/// <remarks>
/// One <i>round</i> runs at a time: a worker thread finds victims if it needs any, and submits their deletion. The
/// round ends as soon as that is in the log tail, which is what the limits are checked against.
/// </remarks>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
internal sealed class Evictor(
    StateMachine state,
    RaftStatus raft,
    CommandQueue commands,
    CommandExecutor executor,
    CommandScheduler scheduler,
    DiskQuota quota,
    ClusterTime clock,
    Action<Action, Action> runOnWorker,
    ILogger log)
{
    // Room also comes from deletions, compactions and changed settings, which end no round.
    private static readonly TimeSpan RecheckInterval = TimeSpan.FromMilliseconds(20);

    private static readonly TimeSpan EmptyWindowDelay = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan FailedRoundDelay = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan DamagedDataDelay = TimeSpan.FromSeconds(1);

    private readonly QuotaEviction _quotaEviction = new(quota);

    // A command that waits for the quota has the headroom that it needs, and any other has 0.
    private readonly Queue<(PendingCommand Command, long NeededBytes)> _held = new();
    private EvictionSettings _settings = EvictionSettings.None;
    private SizeLimit[] _limits = []; // One per group; none if no group has a limit or a policy.
    private int _nextLimit;
    private bool _isRoundRunning;
    private (SizeLimit Limit, PendingCommand Command)? _deletion; // Of the running round, once it is submitted.
    private TimeSpan _recheckAt;
    private TimeSpan? _nextRoundAt;

    /// <summary>Returns whether <c>CLIENT PAUSE</c> is in effect. Only a write that is held then gets room.</summary>
    public Func<bool> IsPaused { get; set; } = static () => false;

    /// <summary>When <see cref="Tick"/> is due, in monotonic time; null if only other events make it so.</summary>
    public TimeSpan? NextTimer => _held.Count > 0 && !(_nextRoundAt < _recheckAt) ? _recheckAt : _nextRoundAt;

    /// <summary>Decides whether the limits let a validated write be logged now.</summary>
    /// <param name="refusal">Its result if it is refused; null if it is admitted, or must <see cref="Hold"/>.</param>
    public bool TryAdmit(PendingCommand command, out WriteResult.Rejected? refusal)
    {
        refusal = null;
        Refresh();
        foreach (var limit in _limits)
        {
            if (command.Transaction is { } txn && !limit.TryAdmit(txn, GetWaitTime(command), out refusal))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Returns whether a write for which the quota has no room must <see cref="Hold"/>.</summary>
    /// <param name="neededBytes">The headroom that it needs.</param>
    public bool CanMakeRoom(PendingCommand command, long neededBytes) => _limits.Length > 0
        && GetWaitTime(command) is { } waitTime
        && _quotaEviction.TryHold(_limits, neededBytes, waitTime, clock.Elapsed)
        && !commands.IsDraining;

    /// <summary>Sets a command aside, with the later ones of its connection, until there may be room.</summary>
    /// <param name="neededBytes">The headroom that it waits for; 0 if it waits for a limit.</param>
    public void Hold(PendingCommand command, long neededBytes)
    {
        command.OnHeld(clock.Elapsed);
        CommandScheduler.Suspend(command);
        _recheckAt = _held.Count == 0 ? clock.Elapsed + RecheckInterval : _recheckAt;
        _held.Enqueue((command, neededBytes));
    }

    /// <summary>Ends and starts rounds, and resumes the held commands when that may help.</summary>
    /// <param name="canWrite">Whether this node is a leader that accepts writes.</param>
    public void Tick(bool canWrite)
    {
        Refresh();
        if (_limits is [] && !_isRoundRunning && NextTimer is null)
        {
            state.TrackAccesses(isEnabled: false);
            return;
        }

        var now = clock.Elapsed;
        var hasEvicted = TryEndRound(now);
        var isLeader = raft.Role == Role.Leader;
        state.TrackAccesses(isLeader && Array.Exists(_limits, static limit => limit.Group.Policy.TracksAccesses));
        _nextRoundAt = canWrite && now < _nextRoundAt ? _nextRoundAt : null;
        if (!canWrite)
        {
            _quotaEviction.Reset(_limits);
        }
        else if (_held.Count > 0 || !IsPaused())
        {
            _quotaEviction.Check(_limits, now);
            StartRoundIfDue();
        }

        if (_held.Count == 0 || hasEvicted || !canWrite || now >= _recheckAt)
        {
            ResumeHeld(canWrite);
        }
    }

    // A large write runs again when it is resumed, and the quota can keep it waiting for a long time.
    private void ResumeHeld(bool canWrite)
    {
        _recheckAt = clock.Elapsed + RecheckInterval;
        Array.ForEach(_limits, static limit => limit.HasWaiters = false);
        for (var count = _held.Count; count > 0; count--)
        {
            var (command, neededBytes) = _held.Dequeue();
            var fits = neededBytes == 0 || neededBytes < quota.GetHeadroomBytes();
            if (canWrite && !fits && CanMakeRoom(command, neededBytes))
            {
                _held.Enqueue((command, neededBytes));
            }
            else
            {
                scheduler.Resume(command);
            }
        }
    }

    // A blocked command has a claim to the value that has woken it, which it would lose by waiting.
    private TimeSpan? GetWaitTime(PendingCommand command) =>
        command.BlockingKeys is null ? clock.Elapsed - command.HeldSince ?? TimeSpan.Zero : null;

    private void Refresh()
    {
        var settings = state.LogTail.Eviction;
        if (settings != _settings)
        {
            OnSettingsReplaced(settings);
        }
    }

    // Every change of the catalog brings another object. A group that has stayed the same keeps its state.
    private void OnSettingsReplaced(EvictionSettings settings)
    {
        if (settings.ToString() is var text && text != _settings.ToString())
        {
            log.EvictionSettingsChanged(text.Length > 0 ? text : "none");
        }

        _settings = settings;
        _limits = settings.Groups.All(static group => group is { MaxBytes: 0, Policy: EvictionPolicy.NoEviction })
            ? []
            : [.. settings.Groups.Select(group => Array.Find(_limits, old => old.Group == group) ?? new(group, state))];
    }

    // The groups take turns.
    private void StartRoundIfDue()
    {
        for (var i = 0; i < _limits.Length && !_isRoundRunning && _nextRoundAt is null; i++)
        {
            _nextLimit = (_nextLimit + 1) % _limits.Length;
            if (_limits[_nextLimit].GetWanted() is not (0, 0) and var wanted)
            {
                StartRound(_limits[_nextLimit], wanted);
            }
        }
    }

    private void StartRound(SizeLimit limit, (long Bytes, long Keys) wanted)
    {
        var victims = limit.Victims;
        var pinned = victims.IsEmpty ? state.LogTail.Pin() : null;
        var isUrgent = limit.HasWaiters || (wanted.Keys > 0 && _held.Count > 0);
        var retryDelay = EmptyWindowDelay;
        PendingCommand? command = null;
        _isRoundRunning = true;
        runOnWorker(Submit, OnSubmitted);

        void Submit()
        {
            if (pinned is not null && !TryFill(victims, pinned, isUrgent))
            {
                retryDelay = DamagedDataDelay;
            }
            else if (!victims.IsEmpty)
            {
                command = new PendingCommand(key: [], arrivedAt: 0)
                {
                    Execute = txn => victims.Evict(txn, wanted, hasConflicted: command!.ConflictCount > 0),
                    AllowsLeaseRead = true,
                };
                _ = executor.SubmitAsync(command);
            }
        }

        void OnSubmitted()
        {
            _deletion = command is null ? null : (limit, command);
            _isRoundRunning = command is not null;
            _nextRoundAt = command is null ? clock.Elapsed + retryDelay : null;
        }
    }

    private bool TryFill(VictimQueue victims, PinnedState pinned, bool isUrgent)
    {
        try
        {
            victims.Fill(pinned, clock.NowMs, isUrgent);
            return true;
        }
        catch (CorruptionException)
        {
            return false; // The store has reported the damage, so another node takes over.
        }
        finally
        {
            pinned.Dispose();
        }
    }

    // Returns whether a round has just ended with a deletion in the log.
    private bool TryEndRound(TimeSpan now)
    {
        if (_deletion is not var (limit, command) || command.State is not (CommandState.Logged or CommandState.Done))
        {
            return false;
        }

        (_deletion, _isRoundRunning) = (null, false);
        var isLogged = command.State == CommandState.Logged || command.Result is WriteResult.Logged;
        if (isLogged || command.Result is WriteResult.Unchanged)
        {
            limit.OnEvicted();
        }

        _nextRoundAt = isLogged ? null : now + FailedRoundDelay;
        return isLogged;
    }
}
