using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>A command that the leader's loop carries out, and the reply that it brings.</summary>
internal sealed class SubmittedCommand
{
    private readonly RedisConnection _connection;
    private readonly DataHandler _run;
    private readonly Arguments _request;
    private readonly bool _isWrite;
    private readonly Activity? _span;
    private readonly PendingCommand _write;
    private Reply _reply;
    private Reply? _replyToNone;

    /// <summary>Makes it ready for <see cref="SubmitAsync"/>.</summary>
    /// <param name="key">The key, or one of them; for reports.</param>
    /// <param name="request">In memory of its own.</param>
    /// <param name="wait">What it waits for while it finds nothing; null when it does not wait.</param>
    public SubmittedCommand(
        RedisConnection connection,
        string name,
        bool isWrite,
        ReadOnlyMemory<byte> key,
        DataHandler run,
        Arguments request,
        KeyWait? wait = null)
    {
        _connection = connection;
        _run = run;
        _request = request;
        _isWrite = isWrite;
        _span = isWrite ? NodeTracing.StartRequest(name) : null;
        _write = new PendingCommand(key.ToArray(), connection.Listener.Loop.Timestamp)
        {
            Execute = Decide,
            Trace = _span?.Context ?? default,
            RequiresCommit = true, // OK has no room for less.
            Writer = connection.Tracker is { IsNoLoop: true } tracker ? tracker : null,
            BlockingKeys = wait?.Keys.Select(waited => ByteString.CopyFrom(waited.Span)).ToList(),
            BlockingType = wait?.Kind,
        };
    }

    /// <summary>Ends when <see cref="GetReplyAsync"/> has a reply.</summary>
    public Task Done => _write.Completion;

    /// <summary>What it counts for among what is open.</summary>
    public long Bytes { get; init; }

    /// <summary>Hands it to the loop.</summary>
    /// <returns>Ends when the client's next command may be decided.</returns>
    public Task SubmitAsync() => _connection.Listener.Loop.SubmitAsync(_write);

    /// <summary>Whether it takes its turn later than commands that are sent after it.</summary>
    public bool IsLong { get => _write.IsLongRunning; init => _write.IsLongRunning = value; }

    /// <summary>Has it wait no longer, if it does; any thread.</summary>
    /// <param name="reply">What the client is told then.</param>
    public void EndWait(Reply reply) => _connection.Listener.Loop.Post(replica =>
    {
        _replyToNone = reply;
        replica.Commands.CancelBlocking(_write);
    });

    /// <summary>Waits for what became of it, and puts that into words that clients know.</summary>
    public async ValueTask<Reply> GetReplyAsync()
    {
        var result = await _write.Completion;
        var loop = _connection.Listener.Loop;
        if (!_isWrite)
        {
            // Whoever does not lead, or not any more, shows what it has.
            return result is WriteResult.Unchanged ? _reply : await _connection.ReadConsistentAsync(_run, _request);
        }

        _connection.Listener.Metrics.RecordWrite(
            result.Outcome, loop.ElapsedSince(_write.ArrivedAt), (result as WriteResult.Success)?.Lag ?? default);
        _span?.SetWriteOutcome(result);
        _span?.Dispose();
        if (result is WriteResult.Logged { Version: var version } && version > _connection.LastWrite.Version)
        {
            _connection.LastWrite = (version, (result as WriteResult.Success)?.ReplicatedTo ?? 0);
        }

        return result switch
        {
            WriteResult.Success or WriteResult.Unchanged => (_write.HasEmptyResult ? _replyToNone : null) ?? _reply,
            WriteResult.Unknown unknown => Reply.Error(
                $"UNKNOWN {unknown.ReplicatedTo} of {unknown.WriteQuorum} followers have confirmed the write, which may stay or vanish. "
                + unknown.Reason),
            WriteResult.NotLeader { LeaderId: { } id } => Reply.Error(
                $"READONLY You can't write against a read only replica. The leader is {loop.FindPeer(id)?.RedisUrl?.Authority ?? id}."),
            WriteResult.NotLeader =>
                Reply.Error("LOADING Nobody leads the cluster now: try again in a moment. Nothing was written."),
            WriteResult.Rejected rejected => Reply.Error($"TRYAGAIN {rejected.Reason} Nothing was written."),
            _ => throw new UnreachableException(),
        };
    }

    private void Decide(Transaction keys)
    {
        _reply = _connection.Run(_run, keys, _request);
        _connection.Listener.Statistics.Looked(_isWrite ? default : keys.Lookups);
        _write.HasEmptyResult = _reply.Kind is ReplyKind.Null or ReplyKind.NullArray;
        _write.HasShortReply = _isWrite && _reply.Kind is ReplyKind.Status or ReplyKind.Integer or ReplyKind.Null;
    }
}
