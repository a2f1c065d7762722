using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The leader's side of reads on followers (Rule 25 in docs/replication.md). It confirms each request like a read of
/// its own, and responds with its log position and its time. Used only on the replication loop.
/// </summary>
internal sealed class ReadIndexServer(
    RaftNode raftNode,
    StateMachine state,
    PendingReads pending,
    ReadCoordinator coordinator,
    CommandScheduler scheduler,
    IPeerNetwork network,
    ClusterTime clock)
{
    private readonly RaftStatus _raft = raftNode.Status;
    private readonly HashSet<string> _loggingScriptsFor = [];

    /// <summary>Returns whether this node knows its data to be superseded, which its log does not show.</summary>
    public Func<bool> IsFenced { private get; set; } = static () => false;

    /// <summary>Logs scripts, and then tells its callback on the loop whether that has succeeded.</summary>
    public Action<IReadOnlyList<SharedScript>, Action<bool>> LogScripts { private get; set; } =
        static (_, complete) => complete(false);

    /// <summary>Handles a follower's request. One for another leader is ignored, and will be repeated there.</summary>
    public void Receive(string from, ReadIndexRequest request)
    {
        if (!IsLeaderFor(request) || _raft.FindFollower(from) is not { } follower)
        {
            return;
        }

        if (MustRefuse(follower))
        {
            network.Send(from, request.Refuse());
            return;
        }

        raftNode.ExpediteReplication(follower);
        Answer(from, request, response => network.Send(from, response));
    }

    /// <summary>Answers between iterations, if the lease suffices and the follower lacks nothing.</summary>
    public bool TryReceiveAtOnce(string from, ReadIndexRequest request)
    {
        if (request.Kind != ReadIndexKind.Lease
            || !IsLeaderFor(request)
            || !_raft.IsCaughtUp
            || scheduler.IsBackdating
            || _raft.FindFollower(from) is not { } follower
            || follower.MatchIndex < _raft.LastIndex
            || MustRefuse(follower)
            || coordinator.BeginRead() is not { HasLease: true } ticket)
        {
            return false;
        }

        var nowMs = ticket.NowUs / 1_000;
        raftNode.ExpediteReplication(follower);
        RecordUses(request, nowMs);
        network.Send(from, CreateResponse(request, ticket.NowUs, _raft.LastIndex, safeTimeMs: nowMs));
        network.SendBuffered();
        return true;
    }

    /// <summary>Handles a request of any node, this one included. There is no response once the term is over.</summary>
    public void Answer(string from, ReadIndexRequest request, Action<ReadIndexResponse> respond)
    {
        RecordUses(request, clock.NowMs);
        switch (request.Kind)
        {
            case ReadIndexKind.SafeTime:
                scheduler.StartRead(
                    ExecutionMode.LoopCached,
                    canStart: () => scheduler.TryPushWriteTime(clock.NowMs),
                    start: () => Confirm(request, respond));
                break;
            case ReadIndexKind.Scripts:
                // Repeated requests must not pile up behind a long write.
                if (_loggingScriptsFor.Add(from))
                {
                    LogScripts(request.Scripts, OnLogged);
                }

                break;
            default:
                Confirm(request, respond);
                break;
        }

        void OnLogged(bool isLogged)
        {
            _loggingScriptsFor.Remove(from);
            if (isLogged)
            {
                Confirm(request, respond);
            }
            else if (IsLeaderFor(request))
            {
                respond(request.Refuse());
            }
        }
    }

    private void RecordUses(ReadIndexRequest request, long nowMs)
    {
        state.RecordAccesses(request.Accesses, nowMs);
        state.IdleTimes?.AddReport(request.IdleTimeReport ?? []);
    }

    private bool IsLeaderFor(ReadIndexRequest request) =>
        _raft.Role == Role.Leader && request.Term == _raft.Term && request.ClusterId == _raft.ClusterId;

    private bool MustRefuse(Progress follower) => follower.IsPaused || follower.Peer.SnapshotIndex > 0 || IsFenced();

    private ReadIndexResponse CreateResponse(ReadIndexRequest request, long timeUs, long lastIndex, long safeTimeMs)
    {
        Invariant.Check(
            IsLeaderFor(request) && _raft.IsCaughtUp,
            $"Linearizability: a read index of term {request.Term} from a node that has not committed as its leader.");
        return new(request.Id)
        {
            ClusterId = request.ClusterId,
            Term = request.Term,
            CommitIndex = _raft.CommitIndex,
            TimeUs = timeUs,
            LastIndex = lastIndex,
            SafeTimeMs = safeTimeMs,
        };
    }

    private void Confirm(ReadIndexRequest request, Action<ReadIndexResponse> respond)
    {
        if (!IsLeaderFor(request))
        {
            return;
        }

        var ticket = coordinator.BeginRead();
        if (ticket.IsEarly)
        {
            coordinator.OutwaitPreviousLease(outcome =>
            {
                if (outcome == ReadOutcome.Ready)
                {
                    Confirm(request, respond);
                }
            });
            return;
        }

        var nowMs = ticket.NowUs / 1_000;
        var provesAllExpiries = !scheduler.IsBackdating
            || (request.Kind == ReadIndexKind.SafeTime && scheduler.TryPushWriteTime(nowMs));

        // The store has the writes of this iteration before Raft is told of them.
        var lastIndex = Math.Max(_raft.LastIndex, state.LogEnd.Position.Index);

        // Until an entry of its term is committed, a leader does not know what its predecessors have committed.
        var awaitedIndex = request.Kind == ReadIndexKind.Commit || !_raft.IsCaughtUp ? lastIndex : 0;
        if (request.Kind == ReadIndexKind.Quorum)
        {
            pending.AddLinearizableRead(awaitedIndex, clock.Elapsed, Complete);
        }
        else
        {
            pending.AddLeaseRead(awaitedIndex, clock.Elapsed, Complete);
        }

        void Complete(ReadOutcome outcome)
        {
            if (outcome == ReadOutcome.Ready)
            {
                var safeTimeMs = provesAllExpiries ? nowMs : ticket.SafeTimeMs;
                respond(CreateResponse(request, ticket.NowUs, lastIndex, safeTimeMs));
            }
            else if (outcome == ReadOutcome.TimedOut)
            {
                respond(request.Refuse());
            }
        }
    }
}
