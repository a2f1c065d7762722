using KvStore.Client;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;

namespace KvStore.Node.Replication;

/// <summary>
/// Times the steps of a failover on the node that it elects, and records them as a trace. The start of a cluster is no
/// failover, nor is a failback, which would soon hide the failover that it follows. Used only on the replication loop.
/// </summary>
internal sealed class FailoverRecorder(string nodeId, RaftStatus raft, ClusterTime clock, TimeProvider time)
{
    // A leader cannot know how many sessions will ask for a recovery, so the step ends when none has for this long.
    // That also covers the AppHost's simulated lag.
    private static readonly TimeSpan QuietPeriod = TimeSpan.FromSeconds(2);

    private Failover? _running;
    private FailoverInfo? _finished;

    /// <summary>The last failover, in which a step that has not ended takes no time; null if there is none.</summary>
    public FailoverInfo? Last => _running is { } running ? Describe(running) : _finished;

    /// <summary>Records a finished failover as a trace, and returns the trace's ID if it is sampled.</summary>
    public Func<FailoverInfo, string?>? RecordTrace { get; set; }

    public void OnElected(RaftEvent.BecameLeader elected)
    {
        if (elected.Change.Reason is not (LeaderChangeReason.NoLeader or LeaderChangeReason.Preferred))
        {
            var startedAt = time.GetUtcNow() - (clock.Elapsed - elected.Times.LeaderLostAt);
            _running = new Failover(elected, raft.Now, startedAt.UtcDateTime, raft.Terms.Starts[^1].FirstIndex - 1);
        }
    }

    public void OnSessionRecovered()
    {
        if (_running is { } failover)
        {
            failover.RecoveredAt = clock.Elapsed;
            failover.RecoveredSessions++;
        }
    }

    /// <summary>Notes the steps that have ended. Call it after each <see cref="RaftNode.Advance"/>.</summary>
    public void Update()
    {
        if (_running is not { } failover)
        {
            return;
        }

        var idleTime = raft.Now - (failover.RecoveredAt ?? failover.CommittedAt);
        if (raft.Term != failover.Elected.Term || idleTime > QuietPeriod)
        {
            _running = null;
            if (failover.CommittedAt is not null)
            {
                var info = Describe(failover);
                _finished = info with { TraceId = RecordTrace?.Invoke(info) };
            }
        }
        else if (!raft.IsPreviousLeaseActive)
        {
            failover.LeaseEndedAt ??= raft.Now;
            failover.CommittedAt ??= raft.IsCaughtUp ? clock.Elapsed : null;
        }
    }

    private static FailoverStepInfo CreateStep(string name, TimeSpan? start, TimeSpan? end) =>
        new(name, Math.Round((end - start)?.TotalSeconds ?? 0, 4));

    private FailoverInfo Describe(Failover failover)
    {
        var (term, change) = failover.Elected;
        var times = failover.Elected.Times;
        FailoverStepInfo[] steps =
        [
            CreateStep("detection", times.LeaderLostAt, times.StartedAt),
            CreateStep("election", times.StartedAt, failover.ElectedAt),
            CreateStep("lease wait", failover.ElectedAt, failover.LeaseEndedAt),
            CreateStep("first commit", failover.LeaseEndedAt, failover.CommittedAt),
            CreateStep("recovery", failover.CommittedAt, failover.RecoveredAt),
        ];
        var cause = new LeaderChangeInfo(NodeMetrics.GetName(change.Reason), change.Description);
        var (_, _, startedAt, inheritedIndex) = failover;
        return new(nodeId, term, inheritedIndex, cause, startedAt, steps, failover.RecoveredSessions, TraceId: null);
    }

    private sealed record Failover(
        RaftEvent.BecameLeader Elected, TimeSpan ElectedAt, DateTime StartedAt, long InheritedIndex)
    {
        public TimeSpan? LeaseEndedAt { get; set; }

        public TimeSpan? CommittedAt { get; set; }

        public TimeSpan? RecoveredAt { get; set; }

        public int RecoveredSessions { get; set; }
    }
}
