using KvStore.Node.Configuration;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// Compares the nodes' state machines (Rule 21 in docs/replication.md). A pass goes through the keys in rounds. In each
/// round, all nodes hash one range at the same applied index, so no view of the store is open for long. This class
/// hands the messages of the current term to the node's <see cref="RangeHasher"/> and, while the node leads, to a
/// <see cref="ComparisonCoordinator"/>.
/// </summary>
/// <remarks>Members must be used on the replication loop unless they are documented as thread-safe.</remarks>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
internal sealed class StateComparison(
    ReplicaOptions options,
    NodeStore store,
    RaftStatus raft,
    ClusterTime clock,
    BackgroundPacer pacer,
    IPeerNetwork network,
    Action<Action, Action> runOnWorker,
    StoreHealth health,
    Alarms alarms,
    ILogger log)
{
    private readonly ComparisonProgressStore _progress = new(store, alarms);
    private long _term; // The term to which the fields below belong.
    private bool _hasReportedProgress;
    private ComparisonCoordinator? _coordinator; // Null unless this node leads.

    /// <summary>Raised on the loop when an operator has requested a scrub, from this node or another.</summary>
    public event Action? ScrubRequested;

    public RangeHasher Hasher => field ??= new(store, raft, Sender, runOnWorker, health, log);

    /// <inheritdoc cref="ComparisonProgressStore.Current"/>
    public ComparisonProgress Progress => _progress.Current;

    /// <inheritdoc cref="ComparisonCoordinator.NextTimer"/>
    public TimeSpan NextTimer => _coordinator?.NextTimer ?? TimeSpan.MaxValue;

    private ScrubSender Sender => field ??= new(options.NodeId, store, raft, network, Receive);

    /// <summary>Starts a scrub on all connected nodes. The leader abandons its current pass for a new one.</summary>
    public void RequestScrub() => Sender.Broadcast(new ScrubRequest());

    /// <summary>Does what is due. Call it in each iteration, after the store has written the log.</summary>
    public void Tick()
    {
        UpdateRole();
        if (_coordinator is not null)
        {
            _coordinator.Tick();
        }
        else if (!_hasReportedProgress && options.ScrubInterval > TimeSpan.Zero && raft.LeaderId is { } leaderId)
        {
            _hasReportedProgress = true;
            Sender.Send(leaderId, new ProgressReport(Progress));
        }

        Hasher.HashIfDue();
    }

    /// <summary>Processes a message from a peer, or from this node itself.</summary>
    public void Receive(string from, ScrubMessage message)
    {
        if (message.ClusterId != raft.ClusterId)
        {
            return;
        }

        UpdateRole();
        var isFromLeader = message.Term == _term && from == raft.LeaderId;
        switch (message)
        {
            case HashRequest request when isFromLeader:
                Hasher.HandleRequest(request);
                break;
            case HashVerdict verdict when isFromLeader:
                Hasher.HandleVerdict(verdict);
                break;
            case HashResponse response when message.Term == _term:
                _coordinator?.HandleResponse(from, response);
                break;
            case ProgressReport report:
                HandleProgressReport(from, report.Progress);
                break;
            case ScrubRequest:
                _coordinator?.RequestPass();
                ScrubRequested?.Invoke();
                break;
        }
    }

    private void UpdateRole()
    {
        if (_term != raft.Term)
        {
            _term = raft.Term;
            _hasReportedProgress = false;
            _coordinator = null;
            Hasher.LeaveRound();
        }

        _coordinator = raft.Role == Role.Leader
            ? _coordinator ?? new ComparisonCoordinator(options, raft, clock, pacer, _progress, Sender, log)
            : null;
    }

    private void HandleProgressReport(string from, ComparisonProgress reported)
    {
        _progress.Merge(reported);
        var isSenderBehind = from != options.NodeId && reported.Merge(Progress) != reported;
        if (_coordinator is not null && isSenderBehind)
        {
            Sender.Send(from, new ProgressReport(Progress));
        }
    }
}
