using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// On the leader, keeps databases within their limits (Rule 24 in docs/replication.md). It submits commands
/// that delete keys, while <see cref="WriteAdmission"/> holds back the writes that outrun them. Used only on the loop.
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
    DiskQuota quota,
    ClusterTime clock,
    Action<Action, Action> runOnWorker,
    ILogger log)
{
    private static readonly TimeSpan EmptyWindowDelay = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan FailedRoundDelay = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan DamagedDataDelay = TimeSpan.FromSeconds(1);

    private readonly QuotaEviction _quotaEviction = new(quota);
    private EvictionSettings _settings = EvictionSettings.None;
    private SizeLimit[] _limits = []; // One per group; none if no group has a limit or a policy.
    private int _nextLimit;
    private bool _isRoundRunning;
    private (SizeLimit Limit, PendingCommand Command)? _deletion; // Of the running round, once it is submitted.

    /// <summary>Returns whether <c>CLIENT PAUSE</c> is in effect. Only a write that is held then gets room.</summary>
    public Func<bool> IsPaused { get; set; } = static () => false;

    /// <summary>When the next round may start, in monotonic time; null if it need not wait for a time.</summary>
    public TimeSpan? NextRoundAt { get; private set; }

    /// <summary>Returns the limits as of the log tail; none if no database has a limit or a policy.</summary>
    public SizeLimit[] GetLimits()
    {
        var settings = state.LogTail.Eviction;
        if (settings != _settings)
        {
            OnSettingsReplaced(settings);
        }

        return _limits;
    }

    /// <inheritdoc cref="QuotaEviction.TryHold"/>
    public bool TryMakeRoom(long neededBytes, TimeSpan waitTime, TimeSpan timeout) =>
        _limits.Length > 0 && _quotaEviction.TryHold(_limits, neededBytes, waitTime, timeout, clock.Elapsed);

    /// <summary>Records that no write is held for a limit any more.</summary>
    public void ForgetWaiters() => Array.ForEach(_limits, static limit => limit.HasWaiters = false);

    /// <summary>Ends and starts rounds.</summary>
    /// <param name="canWrite">Whether this node is a leader that accepts writes.</param>
    /// <param name="hasWaiters">Whether writes wait for space.</param>
    /// <returns>Whether a round has just ended with a deletion in the log.</returns>
    public bool Tick(bool canWrite, bool hasWaiters)
    {
        if (GetLimits() is [] && !_isRoundRunning && NextRoundAt is null)
        {
            state.TrackAccesses(isEnabled: false);
            return false;
        }

        var now = clock.Elapsed;
        var hasEvicted = TryEndRound(now);
        var isLeader = raft.Role == Role.Leader;
        state.TrackAccesses(isLeader && Array.Exists(_limits, static limit => limit.Group.Policy.TracksAccesses));
        if (!canWrite || now >= NextRoundAt)
        {
            NextRoundAt = null;
        }

        if (!canWrite)
        {
            _quotaEviction.Reset(_limits);
        }
        else if (hasWaiters || !IsPaused())
        {
            _quotaEviction.Check(_limits, now);
            StartRoundIfDue(hasWaiters);
        }

        return hasEvicted;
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
    private void StartRoundIfDue(bool hasWaiters)
    {
        for (var i = 0; i < _limits.Length && !_isRoundRunning && NextRoundAt is null; i++)
        {
            _nextLimit = (_nextLimit + 1) % _limits.Length;
            if (_limits[_nextLimit].GetWanted() is not (0, 0) and var wanted)
            {
                StartRound(_limits[_nextLimit], wanted, hasWaiters);
            }
        }
    }

    private void StartRound(SizeLimit limit, (long Bytes, long Keys) wanted, bool hasWaiters)
    {
        var victims = limit.Victims;
        var pinned = victims.IsEmpty ? state.LogTail.Pin() : null;
        var isUrgent = limit.HasWaiters || (wanted.Keys > 0 && hasWaiters);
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
                command = new PendingCommand(key: default, arrivedAt: 0)
                {
                    Execute = txn => victims.Evict(txn, wanted, hasConflicted: command!.ConflictCount > 0),
                    AllowsLeaseRead = true,
                };
                commands.Submit(command);
            }
        }

        void OnSubmitted()
        {
            _deletion = command is null ? null : (limit, command);
            _isRoundRunning = command is not null;
            NextRoundAt = command is null ? clock.Elapsed + retryDelay : null;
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

        _deletion = null;
        _isRoundRunning = false;
        var isLogged = command.State == CommandState.Logged || command.Result is WriteResult.Logged;
        if (isLogged || command.Result is WriteResult.Unchanged)
        {
            limit.OnEvicted();
        }

        NextRoundAt = isLogged ? null : now + FailedRoundDelay;
        return isLogged;
    }
}
