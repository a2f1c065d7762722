using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// A node's own part in the state comparison: it hashes the range that the leader requests, at the requested index, and
/// acts on the verdict. Members must be used on the replication loop.
/// </summary>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
internal sealed partial class RangeHasher(
    NodeStore store,
    RaftStatus raft,
    ScrubSender sender,
    Action<Action, Action> runOnWorker,
    StoreHealth health,
    ILogger log)
{
    private readonly BaselineRecorder _baselines = new(store);
    private HashRequest? _request; // The leader's latest request.
    private bool _isWaitingForIndex;
    private bool _isHashing;
    private StateHash? _hash; // This node's response to that request.

    /// <summary>The index at which applying must stop until <see cref="HashIfDue"/> has been called.</summary>
    public long ApplyLimit => _isWaitingForIndex ? _request!.Index : long.MaxValue;

    /// <summary>Handles a request from the current leader.</summary>
    public void HandleRequest(HashRequest request)
    {
        if (request.Round > (_request?.Round ?? 0))
        {
            _request = request;
            _isWaitingForIndex = true;
            _hash = null;
        }
    }

    /// <summary>Handles a verdict from the current leader.</summary>
    public void HandleVerdict(HashVerdict verdict)
    {
        var majority = verdict.Majority;
        if (verdict.Round != _request?.Round
            || verdict.WitnessCount == 0
            || _hash is not { } own
            || own.Index != majority.Index
            || own.Hash == majority.Hash)
        {
            return;
        }

        _hash = null;
        LogDiverged(log, own.Index, own.Hash, majority.Hash);
        health.ReportDamage($"The state machine at index {own.Index} differs from that of a majority of the nodes.");
    }

    /// <summary>Starts hashing if the requested index is applied. Call it after each apply.</summary>
    public void HashIfDue()
    {
        if (!_isWaitingForIndex || store.State.AppliedIndex < _request!.Index)
        {
            return;
        }

        _isWaitingForIndex = false;
        if (_isHashing || raft.IsDamaged)
        {
            return; // The disk is too slow for this round, or its data is no evidence.
        }

        StartHashing(_request);
    }

    /// <summary>Leaves the current round, whose leader has been replaced.</summary>
    public void LeaveRound()
    {
        _request = null;
        _isWaitingForIndex = false;
        _hash = null;
    }

    /// <summary>Leaves the current round and pass, because a snapshot replaces the data that they are about.</summary>
    public void LeavePass()
    {
        LeaveRound();
        _baselines.Reset();
    }

    // Separate from HashIfDue, which would otherwise allocate this closure in every iteration of the loop.
    private void StartHashing(HashRequest request)
    {
        var compute = store.State.PrepareHash(request.StartKey, request.RangeBytes);
        StateHash? hash = null;
        _isHashing = true;
        runOnWorker(Compute, Respond);

        void Compute()
        {
            try
            {
                hash = compute();
            }
            catch (CorruptionException e)
            {
                health.ReportDamage(e.Message); // On the loop, it would halt a node that can still vote.
            }
        }

        void Respond()
        {
            _isHashing = false;
            var isCurrent = ReferenceEquals(request, _request) && request.Term == raft.Term;
            if (isCurrent && hash is not null && raft.LeaderId is { } leaderId)
            {
                Invariant.Check(
                    hash.Index >= request.Index, $"Index {hash.Index} was hashed for a request at {request.Index}.");
                _hash = hash;
                sender.Send(leaderId, new HashResponse(request.Round, hash, store.Log.Lineage));
                _baselines.Add(request.StartKey, hash);
            }
        }
    }

    [LoggerMessage(
        4300,
        LogLevel.Error,
        "This node's state hash at index {Index} is {Hash}, but a majority has {MajorityHash}",
        EventName = "StateDiverged")]
    private static partial void LogDiverged(ILogger logger, long index, string hash, string majorityHash);
}
