using System.Text.Json;
using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Compares the nodes' state machines (Rule 21 in docs/replication.md). A pass goes through the keys in rounds. In each
/// round, all nodes hash one range at the same applied index, so no view of the store is open for long. This file is
/// the part that every node plays; StateComparison.Leader.cs conducts the rounds.
/// </summary>
/// <remarks>Members must be used on the replication loop unless they are documented as thread-safe.</remarks>
internal sealed partial class StateComparison
{
    private readonly ReplicaOptions _options;
    private readonly NodeStore _store;
    private readonly RaftNode _raft;
    private readonly ClusterTime _clock;
    private readonly IReplicaOutput _output;
    private readonly Action<Action, Action> _runOnWorker;
    private readonly Action<string> _reportDamage;
    private readonly Alarms _alarms;
    private readonly ILogger _log;
    private readonly BaselineRecorder _baselines;
    private volatile ComparisonProgress _progress;
    private long _term; // The term to which the fields below belong.
    private bool _hasReportedProgress;
    private HashRequest? _request; // The leader's latest request.
    private bool _isWaitingForIndex;
    private bool _isHashing;
    private StateHash? _hash; // This node's response to that request.

    /// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
    /// <param name="reportDamage">Called with the reason if this node's data is found wrong. Thread-safe.</param>
    public StateComparison(
        ReplicaOptions options,
        NodeStore store,
        RaftNode raft,
        ClusterTime clock,
        IReplicaOutput output,
        Action<Action, Action> runOnWorker,
        Action<string> reportDamage,
        Alarms alarms,
        ILogger log)
    {
        _options = options;
        _store = store;
        _raft = raft;
        _clock = clock;
        _output = output;
        _runOnWorker = runOnWorker;
        _reportDamage = reportDamage;
        _alarms = alarms;
        _log = log;
        _baselines = new BaselineRecorder(store);
        _progress = store.InitialComparisonProgress is { } json
            ? JsonSerializer.Deserialize(json, ScrubJsonContext.Default.ComparisonProgress)!
            : new ComparisonProgress();
        UpdateAlarm();
    }

    /// <summary>Raised on the loop when an operator has requested a scrub, from this node or another.</summary>
    public event Action? ScrubRequested;

    /// <summary>How far the comparison has come, as far as this node knows. Thread-safe.</summary>
    public ComparisonProgress Progress => _progress;

    /// <summary>The index at which applying must stop until <see cref="HashIfDue"/> has been called.</summary>
    public long ApplyLimit => _isWaitingForIndex ? _request!.Index : long.MaxValue;

    /// <summary>Starts a scrub on all connected nodes. The leader abandons its current pass for a new one.</summary>
    public void RequestScrub() => Broadcast(new ScrubRequest());

    /// <summary>Does what is due. Call it in each iteration, after the store has written the log.</summary>
    public void Tick()
    {
        ResetIfTermChanged();
        HashIfDue();
        if (_raft.Role == Role.Leader)
        {
            Conduct();
        }
        else if (!_hasReportedProgress && _options.ScrubInterval > TimeSpan.Zero
            && _raft.LeaderId is { } leaderId)
        {
            _hasReportedProgress = true;
            Send(leaderId, new ProgressReport(_progress));
        }
    }

    /// <summary>Processes a message from a peer, or from this node itself.</summary>
    public void Receive(string from, ScrubMessage message)
    {
        if (message.ClusterId != _raft.ClusterId)
        {
            return;
        }

        ResetIfTermChanged();
        var isFromLeader = message.Term == _raft.Term && from == _raft.LeaderId;
        switch (message)
        {
            case HashRequest request when isFromLeader && request.Round > (_request?.Round ?? 0):
                _request = request;
                _isWaitingForIndex = true;
                _hash = null;
                break;
            case HashResponse response when message.Term == _raft.Term && response.Round == _round?.Request.Round:
                _round.Responses[from] = response;
                break;
            case HashVerdict verdict when isFromLeader && verdict.Round == _request?.Round:
                HandleVerdict(verdict);
                break;
            case ProgressReport report:
                HandleProgressReport(from, report.Progress);
                break;
            case ScrubRequest:
                _isPassRequested = _raft.Role == Role.Leader;
                ScrubRequested?.Invoke();
                break;
        }
    }

    /// <summary>Starts hashing if the requested index is applied. Call it after each apply.</summary>
    public void HashIfDue()
    {
        if (!_isWaitingForIndex || _store.AppliedIndex < _request!.Index)
        {
            return;
        }

        _isWaitingForIndex = false;
        if (_isHashing || _raft.IsDamaged)
        {
            return; // The disk is too slow for this round, or its data is no evidence.
        }

        StartHashing(_request);
    }

    // Separate from HashIfDue, which would otherwise allocate this closure in every iteration of the loop.
    private void StartHashing(HashRequest request)
    {
        var compute = _store.PrepareHash(request.StartKey, request.RangeBytes);
        StateHash? hash = null;
        _isHashing = true;
        _runOnWorker(Compute, Respond);

        void Compute()
        {
            try
            {
                hash = compute();
            }
            catch (CorruptionException e)
            {
                _reportDamage(e.Message); // On the loop, the exception would halt a node that can still vote.
            }
        }

        void Respond()
        {
            _isHashing = false;
            var isCurrent = ReferenceEquals(request, _request) && request.Term == _raft.Term;
            if (isCurrent && hash is not null && _raft.LeaderId is { } leaderId)
            {
                _hash = hash;
                Send(leaderId, new HashResponse(request.Round, hash, _store.Lineage));
                _baselines.Add(request.StartKey, hash);
            }
        }
    }

    /// <summary>Leaves the current round and pass, because the state that they are about is being replaced.</summary>
    public void DiscardHash()
    {
        LeaveRound();
        _baselines.Reset();
    }

    private void LeaveRound()
    {
        _request = null;
        _isWaitingForIndex = false;
        _hash = null;
    }

    private void ResetIfTermChanged()
    {
        if (_term != _raft.Term)
        {
            _term = _raft.Term;
            _hasReportedProgress = false;
            _round = null;
            LeaveRound();
        }
    }

    private void HandleVerdict(HashVerdict verdict)
    {
        var majority = verdict.Majority;
        if (_hash is not { } own || own.Index != majority.Index || own.Hash == majority.Hash)
        {
            return;
        }

        _hash = null;
        if (verdict.WitnessCount > 0)
        {
            LogDiverged(_log, own.Index, own.Hash, majority.Hash);
            _reportDamage($"The state machine at index {own.Index} differs from that of a majority of the nodes.");
        }
        else
        {
            LogUnprovenVerdict(_log, own.Index, own.Hash, majority.Hash);
            Publish(_progress with { DisputedPassMs = _progress.StartedPassMs });
        }
    }

    private void HandleProgressReport(string from, ComparisonProgress progress)
    {
        SetProgress(_progress.Merge(progress));
        if (_raft.Role == Role.Leader && from != _options.NodeId && progress.Merge(_progress) != progress)
        {
            Send(from, new ProgressReport(_progress));
        }
    }

    private void SetProgress(ComparisonProgress progress)
    {
        if (progress != _progress)
        {
            // Only the alarm is worth an fsync. If a power failure loses other progress, some work is repeated.
            var json = JsonSerializer.SerializeToUtf8Bytes(progress, ScrubJsonContext.Default.ComparisonProgress);
            _store.SaveComparisonProgress(json, sync: progress.IsDisputed != _progress.IsDisputed);
            _progress = progress;
            UpdateAlarm();
        }
    }

    private void UpdateAlarm()
    {
        if (_progress.IsDisputed)
        {
            _alarms.Raise(
                AlarmKind.Divergence,
                "The nodes hold different data, and cannot prove which is right, so nothing was deleted. The nodes "
                + "that agree may be copies of a wrong one. See Divergence in the operations guide.");
        }
        else
        {
            _alarms.Clear(AlarmKind.Divergence);
        }
    }

    private void Broadcast(ScrubMessage message)
    {
        foreach (var peer in _raft.Peers)
        {
            Send(peer.Id, message);
        }

        Send(_options.NodeId, message);
    }

    private void Send(string to, ScrubMessage message)
    {
        message = message with { ClusterId = _raft.ClusterId, Term = _raft.Term, StoreId = _store.StoreId };
        if (to == _options.NodeId)
        {
            Receive(to, message);
        }
        else
        {
            _output.Send(to, message);
        }
    }

    [LoggerMessage(
        4300,
        LogLevel.Error,
        "This node's state hash at index {Index} is {Hash}, but a majority has {MajorityHash}",
        EventName = "StateDiverged")]
    private static partial void LogDiverged(ILogger logger, long index, string hash, string majorityHash);

    [LoggerMessage(
        4303,
        LogLevel.Error,
        "This node's state hash at index {Index} is {Hash}, but a majority has {MajorityHash}. The node keeps its "
            + "data, because the leader's release cannot tell whether that majority consists of copies",
        EventName = "VerdictUnproven")]
    private static partial void LogUnprovenVerdict(ILogger logger, long index, string hash, string majorityHash);
}
