using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>The leader's part: it schedules the passes, paces their rounds and counts the hashes.</content>
internal sealed partial class StateComparison
{
    // A range is what the rate allows in a second, up to this size. A node's view is open while it hashes one range.
    private const long MaxRangeBytes = 32 << 20;

    // A node responds when it has applied the index, which a simulated lag or a bulk write delays by seconds.
    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MaxDisputedInterval = TimeSpan.FromHours(1);

    private readonly WriteLoad _load = new();
    private Round? _round;
    private long _roundCount;
    private TimeSpan _nextRoundAt;
    private bool _isPassRequested;

    /// <summary>When the next round is due. The other deadlines can wait for the next heartbeat.</summary>
    public TimeSpan NextTimer =>
        _round is null && _progress.IsRunning && _nextRoundAt > _clock.Elapsed ? _nextRoundAt : TimeSpan.MaxValue;

    private bool IsPassDue
    {
        get
        {
            var interval = _progress.IsDisputed && _options.ScrubInterval > MaxDisputedInterval
                ? MaxDisputedInterval
                : _options.ScrubInterval;
            return interval > TimeSpan.Zero
                && !_progress.IsRunning
                && _clock.NowMs - _progress.BaselineMs >= interval.TotalMilliseconds;
        }
    }

    private void Conduct()
    {
        if (_round is { } round)
        {
            if (_clock.Elapsed < round.StartedAt + ResponseTimeout && IsAwaitingResponse(round))
            {
                return;
            }

            _round = null;
            FinishRound(round);
        }

        if (_progress.BaselineMs == 0 && _options.ScrubInterval > TimeSpan.Zero)
        {
            Publish(_progress with { ScheduledAtMs = _clock.NowMs });
        }

        if (_isPassRequested || IsPassDue)
        {
            _isPassRequested = false;
            _nextRoundAt = TimeSpan.Zero;
            var passMs = Math.Max(_clock.NowMs, _progress.StartedPassMs + 1);
            Publish(_progress with { StartedPassMs = passMs, NextKey = null });
        }

        if (_progress.IsRunning && _clock.Elapsed >= _nextRoundAt && _raft.CanCommit)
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
                && _raft.IsActive(follower.Peer)
                && !round.Responses.ContainsKey(follower.Peer.Id))
            {
                return true;
            }
        }

        return !_raft.IsDamaged && !round.Responses.ContainsKey(_options.NodeId);
    }

    // The request precedes all later entries on each connection, so no node has applied more than the last index when
    // it arrives. The entry at that index need not survive: nodes apply only what is committed.
    private void StartRound()
    {
        var rangeBytes = Math.Min(_options.ScrubBytesPerSecond, MaxRangeBytes);
        var request = new HashRequest(++_roundCount, _raft.LastIndex, _progress.NextKey ?? [], rangeBytes);
        Progress[] participants = [.. _raft.Followers!.Where(follower => _raft.IsActive(follower.Peer))];
        _round = new Round(request, _progress.StartedPassMs, _clock.Elapsed, participants);
        var pause = TimeSpan.FromSeconds((double)rangeBytes / _options.ScrubBytesPerSecond);
        var isBusy = _load.IsBusy(_clock.Elapsed, _raft.CommitIndex);
        _nextRoundAt = _clock.Elapsed + (isBusy ? pause * WriteLoad.ScrubSlowdown : pause);
        Broadcast(request);
        HashIfDue();
    }

    private void FinishRound(Round round)
    {
        var voters = _raft.CommittedMembers
            .Where(member => member.Role != MemberRole.Learner)
            .Select(member => (member.NodeId, member.StoreId))
            .ToList();
        List<HashVote> votes = [.. round.Responses
            .Where(pair => pair.Key == _options.NodeId || _raft.Peers.Any(peer => peer.Id == pair.Key))
            .Select(pair => new HashVote(
                pair.Key, voters.Contains((pair.Key, pair.Value.StoreId)), pair.Value.Hash, pair.Value.Lineage ?? []))];
        var tally = HashTally.Count(votes, voters.Count, memberCount: _raft.Peers.Count + 1);
        foreach (var nodeId in tally.Outvoted)
        {
            Send(nodeId, new HashVerdict(round.Request.Round, tally.MostFrequent!, tally.WitnessCount));
        }

        var reached = new ComparisonProgress { StartedPassMs = round.PassMs };
        if (tally.IsDisputed)
        {
            reached = reached with { DisputedPassMs = round.PassMs };
            var hashes = votes.Select(vote => $"{vote.NodeId} has {vote.Hash.Hash} at index {vote.Hash.Index}");
            LogDisputed(_log, string.Join(", ", hashes.Order(StringComparer.Ordinal)), tally.WitnessCount);
        }

        if (!tally.IsFinal)
        {
            _nextRoundAt = _clock.Elapsed + RetryInterval;
        }
        else if (tally.MostFrequent!.NextKey is { } nextKey)
        {
            reached = reached with { NextKey = nextKey };
        }
        else
        {
            reached = reached with { CompletedPassMs = round.PassMs };
            LogPassCompleted(_log, tally.MostFrequent.Index);
        }

        Publish(_progress.Merge(reached));
    }

    private void Publish(ComparisonProgress progress) => Broadcast(new ProgressReport(progress));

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
