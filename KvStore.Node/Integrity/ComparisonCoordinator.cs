using KvStore.Node.Configuration;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// The leader's part in the state comparison, for one term: it schedules the passes, paces their rounds, and sends the
/// verdicts of <see cref="HashTally"/>. Members must be used on the replication loop.
/// </summary>
internal sealed partial class ComparisonCoordinator(
    ReplicaOptions options,
    RaftStatus raft,
    ClusterTime clock,
    BackgroundPacer pacer,
    ComparisonProgressStore progress,
    ScrubSender sender,
    ILogger log)
{
    // A range is what the rate allows in a second, up to this size. A node's view is open while it hashes one range.
    private const long MaxRangeBytes = 32 << 20;

    // A node responds when it has applied the index, which a simulated lag or a bulk write delays by seconds.
    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MaxDisputedInterval = TimeSpan.FromHours(1);

    private Round? _round;
    private long _roundCount;
    private TimeSpan _nextRoundAt;
    private bool _isPassRequested;

    /// <summary>When the next round is due. The other deadlines can wait for the next heartbeat.</summary>
    public TimeSpan NextTimer =>
        _round is null && Known.IsRunning && _nextRoundAt > clock.Elapsed ? _nextRoundAt : TimeSpan.MaxValue;

    private ComparisonProgress Known => progress.Current;

    private bool IsPassDue
    {
        get
        {
            var interval = Known.IsDisputed && options.ScrubInterval > MaxDisputedInterval
                ? MaxDisputedInterval
                : options.ScrubInterval;
            return interval > TimeSpan.Zero
                && !Known.IsRunning
                && clock.NowMs - Known.IntervalStartMs >= interval.TotalMilliseconds;
        }
    }

    /// <summary>Has the next <see cref="Tick"/> abandon the current pass for a new one.</summary>
    public void RequestPass() => _isPassRequested = true;

    /// <summary>Handles a response from the current term.</summary>
    public void HandleResponse(string from, HashResponse response)
    {
        if (response.Round == _round?.Request.Round)
        {
            _round.Responses[from] = response;
        }
    }

    /// <summary>Finishes the current round if it is complete, and starts the next one if it is due.</summary>
    public void Tick()
    {
        Invariant.Check(raft.Role == Role.Leader, $"{options.NodeId} coordinates a comparison without leading.");
        if (_round is { } round)
        {
            if (clock.Elapsed < round.StartedAt + ResponseTimeout && IsAwaitingResponse(round))
            {
                return;
            }

            _round = null;
            FinishRound(round);
        }

        // A first leader that never committed anything may have had a clock that was far ahead of this one's.
        if ((Known.IntervalStartMs == 0 || Known.ScheduledAtMs > clock.NowMs) && options.ScrubInterval > TimeSpan.Zero)
        {
            Publish(Known with { ScheduledAtMs = clock.NowMs });
        }

        if (_isPassRequested || IsPassDue)
        {
            _isPassRequested = false;
            _nextRoundAt = TimeSpan.Zero;
            var passMs = Math.Max(clock.NowMs, Known.StartedPassMs + 1);
            Publish(Known with { StartedPassMs = passMs, NextKey = null });
        }

        if (Known.IsRunning && clock.Elapsed >= _nextRoundAt && raft.CanCommit)
        {
            StartRound();
        }
    }

    // A follower that is known to be unable to respond must not slow every round down to the timeout.
    private bool IsAwaitingResponse(Round round)
    {
        foreach (var follower in round.Participants)
        {
            if (follower is { IsDamaged: false, IsPaused: false, Peer.SnapshotIndex: 0 }
                && raft.IsActive(follower.Peer)
                && !round.Responses.ContainsKey(follower.Peer.Id))
            {
                return true;
            }
        }

        return !raft.IsDamaged && !round.Responses.ContainsKey(options.NodeId);
    }

    // The request precedes all later entries on each connection, so no node has applied more than the last index when
    // it arrives. The entry at that index need not survive: nodes apply only what is committed.
    private void StartRound()
    {
        var rangeBytes = Math.Min(options.ScrubBytesPerSecond, MaxRangeBytes);
        var request = new HashRequest(++_roundCount, raft.LastIndex, Known.NextKey ?? [], rangeBytes);
        Progress[] participants = [.. raft.Followers.Where(follower => raft.IsActive(follower.Peer))];
        _round = new Round(request, Known.StartedPassMs, clock.Elapsed, participants);
        var pause = TimeSpan.FromSeconds((double)rangeBytes / options.ScrubBytesPerSecond);
        _nextRoundAt = clock.Elapsed + pause + pacer.TakeRest(BackgroundWork.Scrub, pause);
        sender.Broadcast(request);
    }

    private void FinishRound(Round round)
    {
        var voters = raft.CommittedMembers
            .Where(member => member.Role.IsVoting)
            .Select(member => (member.NodeId, member.StoreId))
            .ToList();
        List<HashVote> votes = [.. round.Responses
            .Where(pair => pair.Key == options.NodeId || raft.Peers.Any(peer => peer.Id == pair.Key))
            .Select(pair => new HashVote(
                pair.Key, voters.Contains((pair.Key, pair.Value.StoreId)), pair.Value.Hash, pair.Value.Lineage ?? []))];

        // Read replicas decide nothing about the others, so each is judged as if it were the only one.
        var replicaVotes = votes.FindAll(vote => raft.FindPeer(vote.NodeId)?.Role == MemberRole.ReadReplica);
        var ownVotes = votes.Except(replicaVotes).ToList();
        var memberCount = raft.Peers.Count(peer => peer.Role != MemberRole.ReadReplica) + 1;
        var tally = HashTally.Count(ownVotes, voters.Count, memberCount);
        var isDisputed = tally.IsDisputed;
        SendVerdicts(round, tally, tally.Outvoted);
        foreach (var vote in replicaVotes)
        {
            var withReplica = HashTally.Count([.. ownVotes, vote], voters.Count, memberCount + 1);
            isDisputed |= withReplica.IsDisputed;
            SendVerdicts(round, withReplica, withReplica.Outvoted.Where(nodeId => nodeId == vote.NodeId));
        }

        var reached = new ComparisonProgress { StartedPassMs = round.PassMs };
        if (isDisputed)
        {
            reached = reached with { DisputedPassMs = round.PassMs };
            var hashes = votes.Select(vote => $"{vote.NodeId} has {vote.Hash.Hash} at index {vote.Hash.Index}");
            LogDisputed(log, string.Join(", ", hashes.Order(StringComparer.Ordinal)), tally.WitnessCount);
        }

        if (!tally.IsFinal)
        {
            _nextRoundAt = clock.Elapsed + RetryInterval;
        }
        else if (tally.MostFrequent!.NextKey is { } nextKey)
        {
            reached = reached with { NextKey = nextKey };
        }
        else
        {
            reached = reached with { CompletedPassMs = round.PassMs };
            LogPassCompleted(log, tally.MostFrequent.Index);
        }

        Publish(Known.Merge(reached));
    }

    private void SendVerdicts(Round round, HashTally tally, IEnumerable<string> nodeIds)
    {
        foreach (var nodeId in nodeIds)
        {
            Invariant.Check(
                tally.WitnessCount > tally.Outvoted.Count,
                $"Durability: {tally.WitnessCount} witnesses cannot outvote {tally.Outvoted.Count} nodes.");
            sender.Send(nodeId, new HashVerdict(round.Request.Round, tally.MostFrequent!, tally.WitnessCount));
        }
    }

    private void Publish(ComparisonProgress reached) => sender.Broadcast(new ProgressReport(reached));

    [LoggerMessage(
        4301,
        LogLevel.Error,
        "The state hashes differ, and none outvotes the others: {Hashes}. Independent witnesses for the most frequent "
            + "one: {WitnessCount}",
        EventName = "StateDisputed")]
    private static partial void LogDisputed(ILogger logger, string hashes, int witnessCount);

    [LoggerMessage(
        4302,
        LogLevel.Information,
        "Finished comparing the nodes' state hashes at index {Index}",
        EventName = "ComparisonCompleted")]
    private static partial void LogPassCompleted(ILogger logger, long index);

    /// <summary>A request, and the responses to it by node ID.</summary>
    /// <param name="PassMs">The pass to which the round belongs.</param>
    /// <param name="Participants">The followers that were active at the start.</param>
    private sealed record Round(HashRequest Request, long PassMs, TimeSpan StartedAt, Progress[] Participants)
    {
        public Dictionary<string, HashResponse> Responses { get; } = [];
    }
}
