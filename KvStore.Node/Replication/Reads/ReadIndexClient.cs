using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Gets a <see cref="ReadIndex"/> from the leader, which may be this node, and waits until this node has reached it
/// (Rule 25 in docs/replication.md). Members must be used on the loop unless they are documented as thread-safe.
/// </summary>
/// <remarks>
/// One request of each kind is in flight, and the reads that arrive meanwhile share the next. They must not share that
/// one: the leader may have answered it, and then have acknowledged a write, before they began. A request that is lost
/// with a connection or a leader is followed by another, whose response serves the reads of both.
/// </remarks>
internal sealed class ReadIndexClient(
    ReplicaOptions options,
    RaftNode raftNode,
    ReadIndexServer server,
    IPeerNetwork network,
    INodeThreads threads,
    ClusterTime clock,
    Random random)
{
    /// <summary>The size of the scripts that can be on their way to the leader.</summary>
    public const int MaxScriptBytes = 4 << 20;

    private const long NoTerm = -1;

    private static readonly TimeSpan ScriptRetryInterval = TimeSpan.FromSeconds(2);

    private readonly RaftStatus _raft = raftNode.Status;
    private readonly Lock _gate = new(); // Guards the pipelines.
    private readonly Pipeline[] _pipelines = [.. Enum.GetValues<ReadIndexKind>().Select(kind => new Pipeline(kind))];
    private int _batchCount; // Spares a node without such reads all work.
    private long _scriptBytes;
    private long? _lastId;
    private long _term;
    private long _applicableIndex;
    private string? _leaderId;
    private (string LeaderId, string ClusterId)? _remoteLeader; // Where the loop has sent a request in this term.
    private LogPosition _visible; // In the store, which follows Raft only at the end of an iteration.
    private bool _isStopped;

    /// <summary>The current term. It changes before a new leader can change the log. Thread-safe.</summary>
    public long Term => Volatile.Read(ref _term);

    /// <summary>The index up to which the store's entries are committed and visible. Thread-safe.</summary>
    public long ApplicableIndex => Volatile.Read(ref _applicableIndex);

    /// <summary>The uses of keys that the next request reports. Thread-safe.</summary>
    public AccessLog Accesses { get; } = new();

    /// <summary>When a request is due. Timeouts need no timer, because the loop runs several times a second.</summary>
    public TimeSpan NextTimer
    {
        get
        {
            // Reads that arrive before the deadline do not wake the loop.
            var timer = Lease.Target.Deadline > _raft.Now ? Lease.Target.Deadline : TimeSpan.MaxValue;
            foreach (var pipeline in IsIdle ? [] : _pipelines)
            {
                timer = new TimeSpan(Math.Min(timer.Ticks, pipeline.DueAt.Ticks));
            }

            return timer;
        }
    }

    private Pipeline Lease => _pipelines[(int)ReadIndexKind.Lease];

    private bool IsIdle => Volatile.Read(ref _batchCount) == 0;

    /// <summary>Requests an index for reads that have arrived. Thread-safe.</summary>
    /// <param name="complete">
    /// Called on the loop. The index is null after a timeout, or with <see cref="ReadOutcome.NotLeader"/> if the leader
    /// gives none to this node, or this node is damaged or does not catch up in time.
    /// </param>
    /// <param name="scripts">For <see cref="ReadIndexKind.Scripts"/>. Too many fail at once, on this thread.</param>
    /// <param name="sendsNow">Whether this thread may send the request, which saves a switch to the loop.</param>
    /// <param name="clientCount">The number of clients that wait for <paramref name="complete"/>.</param>
    /// <param name="idleTimeReport">
    /// Is repeated until the leader responds. Another may follow only after <paramref name="complete"/>.
    /// </param>
    public void Request(
        ReadIndexKind kind,
        Action<ReadOutcome, ReadIndex?> complete,
        IReadOnlyList<SharedScript>? scripts = null,
        bool sendsNow = false,
        int clientCount = 1,
        IReadOnlyList<ulong>? idleTimeReport = null)
    {
        var pipeline = _pipelines[(int)kind];
        var scriptBytes = scripts?.Sum(static script => (long)script.Source.Length) ?? 0;
        if (scriptBytes > 0 && Interlocked.Add(ref _scriptBytes, scriptBytes) > MaxScriptBytes)
        {
            Interlocked.Add(ref _scriptBytes, -scriptBytes);
            complete(ReadOutcome.TimedOut, null);
            return;
        }

        var mustWake = false;
        (string To, ReadIndexRequest Request)? due = null;
        lock (_gate)
        {
            if (pipeline.Open is null)
            {
                pipeline.Open = new Batch();
                Interlocked.Increment(ref _batchCount);
            }

            pipeline.Open.Reads.Add(complete);
            pipeline.Open.Scripts.AddRange(scripts ?? []);
            pipeline.Open.ScriptBytes += scriptBytes;
            pipeline.Open.ClientCount += clientCount;
            pipeline.Open.IdleTimeReport ??= idleTimeReport;

            // Otherwise the request follows a response, further clients or the target's deadline.
            mustWake = !pipeline.IsAwaitingResponse && pipeline.DueAt <= clock.Elapsed;
            if (mustWake && sendsNow && _remoteLeader is var (leaderId, clusterId))
            {
                due = (leaderId, CreateRequest(pipeline, clusterId));
                mustWake = false;
            }
        }

        if (mustWake)
        {
            threads.Wake();
        }

        if (due is var (to, request))
        {
            network.SendNow(to, request);
        }
    }

    /// <summary>Handles the leader's response.</summary>
    public void Receive(string from, ReadIndexResponse response)
    {
        if (from != _raft.LeaderId || response.Term != _raft.Term || response.ClusterId != _raft.ClusterId)
        {
            return;
        }

        raftNode.ObserveLeaderCommit(response.CommitIndex);
        using var scope = _gate.EnterScope();
        foreach (var pipeline in _pipelines)
        {
            for (var i = pipeline.IndexOf(response.Id); i >= 0 && pipeline.Sent[i].Response is null; i--)
            {
                pipeline.Sent[i].Response = response;
                pipeline.Sent[i].AnsweredAt = clock.Elapsed;
                if (pipeline == Lease)
                {
                    var clientCount = pipeline.Sent[i].ClientCount + (pipeline.Open?.ClientCount ?? 0);
                    pipeline.Target = ReadBatchTarget.After(clientCount, pipeline.Sent[i].AnsweredAt);
                }
            }

            pipeline.Update();
        }
    }

    /// <summary>Handles a response between iterations, if it tells this node nothing new.</summary>
    public bool TryReceiveAtOnce(string from, ReadIndexResponse response)
    {
        if (response.CommitIndex > _raft.CommitIndex || !HasReached(response))
        {
            return false;
        }

        Receive(from, response);
        CompleteReady();
        return true;
    }

    /// <summary>Notes a change of the term or the leader. Call it before an iteration changes the log.</summary>
    public void ObserveTerm()
    {
        var term = _raft.IsHalted ? NoTerm : _raft.Term;
        if (term == _term && _raft.LeaderId == _leaderId)
        {
            return;
        }

        using var scope = _gate.EnterScope();
        Volatile.Write(ref _term, term);
        _remoteLeader = null;
        _leaderId = _raft.LeaderId;
        foreach (var pipeline in _pipelines)
        {
            pipeline.Sent.ForEach(static batch => batch.Response = null);
            pipeline.RetryAt = TimeSpan.Zero;
            pipeline.Target = default;
            pipeline.Update();
        }
    }

    /// <summary>Sends the requests that are due. Call it while Raft accepts input.</summary>
    public void SendRequests()
    {
        // No read has followed the last ones, so their uses of keys need a request of their own.
        if (IsIdle && !Accesses.IsEmpty && _raft.Now >= Lease.RetryAt)
        {
            Request(ReadIndexKind.Lease, static (_, _) => { });
        }

        foreach (var pipeline in IsIdle ? [] : _pipelines)
        {
            if (pipeline.DueAt <= _raft.Now)
            {
                Send(pipeline);
            }
        }
    }

    /// <summary>Notes that the store has made the entries of this iteration visible.</summary>
    public void OnVisible()
    {
        Invariant.Check(
            _raft.ApplicableIndex >= _applicableIndex,
            $"Linearizability: the applicable index fell from {_applicableIndex} to {_raft.ApplicableIndex}.");
        _visible = _raft.Terms.PositionAt(_raft.VisibleIndex);
        Volatile.Write(ref _applicableIndex, _raft.ApplicableIndex);
    }

    /// <summary>Completes the reads whose index is reached or refused, or whose time is up.</summary>
    /// <remarks>The store must have the entries of this iteration, but need not have synced them.</remarks>
    public void CompleteReady()
    {
        foreach (var pipeline in IsIdle ? [] : _pipelines)
        {
            while (pipeline.Sent.Count > 0 && DequeueReady(pipeline) is var (batch, outcome))
            {
                var batchCount = Interlocked.Decrement(ref _batchCount);
                var scriptBytes = Interlocked.Add(ref _scriptBytes, -batch.ScriptBytes);
                Invariant.Check(
                    batchCount >= 0 && scriptBytes >= 0,
                    $"Bounded Resources: {batchCount} batches of reads and {scriptBytes} bytes of scripts remain.");
                var index = outcome == ReadOutcome.Ready
                    ? new ReadIndex(this, batch.Response!, _raft.Terms, batch.AnsweredAt, clock.Elapsed)
                    : null;
                foreach (var complete in batch.Reads)
                {
                    complete(outcome, index);
                }
            }
        }
    }

    /// <summary>Makes reads fail instead of waiting from now on, because the node is stopping.</summary>
    public void Stop() => _isStopped = true;

    // Closes the open batch, if there is one. The caller holds the lock.
    private ReadIndexRequest CreateRequest(Pipeline pipeline, string clusterId)
    {
        var now = clock.Elapsed;
        if (pipeline.Open is { } batch)
        {
            _lastId = (_lastId ?? random.NextInt64(long.MaxValue / 2)) + 1;
            batch.Id = _lastId.Value;
            batch.SentAt = now;
            pipeline.Sent.Add(batch);
            pipeline.Update();
            pipeline.Open = null;
        }

        var hasScripts = pipeline.Kind == ReadIndexKind.Scripts;
        pipeline.RetryAt = now + (hasScripts ? ScriptRetryInterval : RaftTimeouts.Heartbeat);
        return new ReadIndexRequest(pipeline.Sent[^1].Id, pipeline.Kind)
        {
            ClusterId = clusterId,
            Term = _term,
            Accesses = Accesses.Drain(),
            IdleTimeReport = pipeline.Sent
                .Find(static sent => sent is { Response: null, IdleTimeReport: not null })?.IdleTimeReport,
            Scripts = hasScripts
                ? [.. pipeline.Sent.Where(sent => sent.Response is null).SelectMany(sent => sent.Scripts)]
                : [],
        };
    }

    private void Send(Pipeline pipeline)
    {
        ReadIndexRequest request;
        lock (_gate)
        {
            if (pipeline.DueAt > _raft.Now)
            {
                return; // A client's thread has just sent it.
            }

            request = CreateRequest(pipeline, _raft.ClusterId);
            if (_leaderId is null || _leaderId != _raft.LeaderId || _term != _raft.Term)
            {
                return; // ObserveTerm makes the request due again.
            }

            if (_raft.Role != Role.Leader)
            {
                _remoteLeader = (_leaderId, _raft.ClusterId);
            }
        }

        if (_raft.Role == Role.Leader)
        {
            server.Answer(_leaderId, request, response => Receive(options.NodeId, response));
        }
        else
        {
            network.Send(_leaderId, request);
        }
    }

    private (Batch Batch, ReadOutcome Outcome)? DequeueReady(Pipeline pipeline)
    {
        lock (_gate)
        {
            var batch = pipeline.Sent[0];
            if (GetOutcome(batch) is not { } outcome)
            {
                return null;
            }

            pipeline.Sent.RemoveAt(0);
            pipeline.Update();
            return (batch, outcome);
        }
    }

    private ReadOutcome? GetOutcome(Batch batch)
    {
        // A damaged follower reaches every index, but may have the wrong data there.
        var isUnfit = _isStopped || _raft.IsHalted || _raft is { IsDamaged: true, Role: not Role.Leader };
        if (isUnfit || batch.Response is { IsRefused: true })
        {
            return ReadOutcome.NotLeader;
        }

        if (batch.Response is { } response && HasReached(response))
        {
            return ReadOutcome.Ready;
        }

        var maxLag = TimeSpan.FromMilliseconds(_raft.Settings?.MaxDelayMs ?? 0);
        if (clock.Elapsed - batch.SentAt < options.WriteTimeout + maxLag)
        {
            return null;
        }

        // If another node has responded, only this one is behind, and the leader can answer the read.
        return batch.Response is null || _raft.Role == Role.Leader ? ReadOutcome.TimedOut : ReadOutcome.NotLeader;
    }

    // A log that has an entry of the leader's term is a prefix of the leader's log.
    private bool HasReached(ReadIndexResponse leader) =>
        _visible.Term == leader.Term && _visible.Index >= leader.CommitIndex && _raft.LastIndex >= leader.LastIndex;

    /// <summary>The reads that share one request.</summary>
    private sealed class Batch
    {
        public List<Action<ReadOutcome, ReadIndex?>> Reads { get; } = [];

        public List<SharedScript> Scripts { get; } = [];

        public long ScriptBytes { get; set; }

        public IReadOnlyList<ulong>? IdleTimeReport { get; set; }

        public int ClientCount { get; set; }

        public long Id { get; set; }

        public TimeSpan SentAt { get; set; }

        public ReadIndexResponse? Response { get; set; }

        public TimeSpan AnsweredAt { get; set; }
    }

    /// <summary>The batches of one kind, which must not wait for those of a slower kind.</summary>
    private sealed class Pipeline(ReadIndexKind kind)
    {
        /// <summary>The batch that reads can still join.</summary>
        public volatile Batch? Open;

        private volatile bool _isAwaitingResponse;

        public ReadIndexKind Kind => kind;

        /// <summary>The other batches, oldest first. Call <see cref="Update"/> after any change.</summary>
        public List<Batch> Sent { get; } = [];

        public bool IsAwaitingResponse => _isAwaitingResponse;

        public TimeSpan RetryAt { get; set; }

        /// <summary>Only the loop sets it.</summary>
        public ReadBatchTarget Target { get; set; }

        /// <summary>When the next request is due. The loop also reads this without the lock.</summary>
        public TimeSpan DueAt => IsAwaitingResponse ? RetryAt
            : Open is not { } open ? TimeSpan.MaxValue
            : open.ClientCount < Target.ClientCount ? Target.Deadline
            : TimeSpan.Zero;

        public int IndexOf(long id) => Sent.Count == 0 ? -1 : Sent.FindLastIndex(batch => batch.Id == id);

        public void Update() => _isAwaitingResponse = Sent is [.., { Response: null }];
    }
}
