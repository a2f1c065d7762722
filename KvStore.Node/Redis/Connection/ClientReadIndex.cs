using System.Collections.Frozen;
using System.Runtime.CompilerServices;
using KvStore.Commands;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Makes one client's reads linearizable on a follower (Rule 25 in docs/replication.md). The requests that arrive
/// together wait for one <see cref="ReadIndex"/>, before they are authorized, routed or executed.
/// </summary>
internal sealed class ClientReadIndex(RedisConnection connection)
{
    // These reveal nothing that is replicated. Clients send them to set a connection up, and to check that it works.
    private static readonly FrozenSet<string> LocalCommands = FrozenSet.Create(
        "command", "discard", "echo", "info", "multi", "ping", "quit", "readonly", "readwrite", "role",
        "select", "traceparent", "unwatch");

    private static readonly FrozenSet<string?> LocalClientSubcommands =
        FrozenSet.Create<string?>("caching", "id", "info", "setinfo", "setname");

    private readonly RedisServer _server = connection.Server;
    private TimeSpan _requestedAt;
    private bool _isTraced;
    private string? _error; // The other requests that have arrived must not wait for a timeout each.

    /// <summary>The index for the requests that have arrived; null if they have not needed one.</summary>
    public ReadIndex? Current { get; private set; }

    /// <summary>Discards the index, because further requests may have arrived.</summary>
    public void Reset()
    {
        Current = null;
        _error = null;
    }

    /// <summary>Returns whether a request has to wait for <see cref="AcquireAsync"/>.</summary>
    public bool IsNeededFor(Arguments request)
    {
        if (Current is not null)
        {
            return !Current.IsCurrent;
        }

        var isDirect = connection.Relay is null && _server.Options.HasLinearizableFollowerReads;
        if (!(connection.IsReader || (isDirect && !_server.Status.IsLeader && !connection.IsUnauthenticated))
            || _server.Commands.Find(request[0].Span) is not { } command
            || LocalCommands.Contains(command.Name)
            || (command.Name == "client" && LocalClientSubcommands.Contains(command.FindSubcommand(request)?.Name)))
        {
            return false;
        }

        // On a node's own port, an operator can still log in and look around without a quorum.
        return connection.IsReader
            || command is DataCommand
            || command.Name is "exec" or "watch" or "cluster" or "sync" or "export";
    }

    /// <summary>Waits until this node has all that was committed when the client's requests arrived.</summary>
    /// <returns>Null on success; otherwise the error for the request.</returns>
    /// <exception cref="ExactlyOnce.LeadershipLostException">The client's proxy can try another node.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<string?> AcquireAsync()
    {
        if (_error is not null)
        {
            return _error;
        }

        _requestedAt = _server.Clock.Elapsed;
        _isTraced = false;
        var requesting = Poller.Current is { } poller && !LoopThread.IsCurrent
            ? ReadIndexGroup.JoinAsync(_server.ReadIndexes, poller)
            : RequestAsync(ReadIndexKind.Lease);
        if (connection.Replies.HasPending)
        {
            await connection.Output.DrainAsync(drainAll: true);
            await connection.Output.SendAsync();
        }

        Current = await requesting;
        if (Current is null)
        {
            return _error = connection.Reads.RefuseWithoutIndex();
        }

        _ = _server.Users.Current; // The session picks a change of the users up before the request.
        return null;
    }

    /// <summary>Requests an index, and continues on the client's own thread.</summary>
    /// <returns>Null if there is none.</returns>
    public Task<ReadIndex?> RequestAsync(ReadIndexKind kind, IReadOnlyList<SharedScript>? scripts = null)
    {
        var completion = new Completion<ReadIndex?>(connection);
        _server.ReadIndexes.Request(kind, (_, index) => completion.Post(index), scripts);
        return completion.Task;
    }

    /// <summary>Waits until a result is committed, and records what the read has waited for in its trace.</summary>
    /// <returns>Null if the reply can be sent at once.</returns>
    public Task<ReadOutcome>? Confirm(ReadIndex index, LogPosition position, Arguments request)
    {
        var span = NodeTracing.IsEnabled ? StartSpan(index, request) : null;
        if (index.IsCommitted(position))
        {
            span?.Dispose();
            var isPermitted = position.Index <= index.Leader.CommitIndex || IsUnchanged(connection.Session.User);
            return isPermitted ? null : Task.FromResult(ReadOutcome.NotLeader);
        }

        return AwaitCommitAsync(index, position, span);
    }

    private async Task<ReadOutcome> AwaitCommitAsync(ReadIndex index, LogPosition position, Activity? span)
    {
        var user = connection.Session.User;
        var completion = new Completion<ReadOutcome>(connection);
        using (span)
        using (NodeTracing.Start("commit wait", ActivityKind.Internal, span?.Context ?? default))
        {
            index.Confirm(position, completion.Post);
            var outcome = await completion.Task;
            return IsUnchanged(user) ? outcome : ReadOutcome.NotLeader;
        }
    }

    // A read is authorized by the visible users, but sees the log tail. It must not return what was written after its
    // permission was revoked, so it is repeated if its user has changed by the time that the write is visible.
    private bool IsUnchanged(User? user)
    {
        var current = user is null || user == _server.Users.Operator ? user : _server.Users.Current.Find(user.Name);
        return current == user || $"{current}" == $"{user}";
    }

    // The reads of a pipeline have waited together, so the first stands for those that are in no client's trace.
    private Activity? StartSpan(ReadIndex index, Arguments request)
    {
        if ((_isTraced && connection.TraceParent is null) || connection.Calls.Current is not { } command)
        {
            return null;
        }

        _isTraced = true;
        var key = command is DataCommand data ? data.GetFirstKey(request) : default;
        if (CommandSpan.Start(connection, command.Name, key.Span) is not { } span)
        {
            return null;
        }

        var now = _server.Clock.Elapsed;
        span.SetStartTime(DateTime.UtcNow - (now - _requestedAt));
        index.Trace(span.Context, _requestedAt, now);
        return span;
    }

    private sealed class Completion<T>(RedisConnection connection) : TaskCompletionSource<T>, IThreadPoolWorkItem
    {
        private T? _result;

        public void Post(T result)
        {
            _result = result;
            connection.Post(this);
        }

        public void Execute() => SetResult(_result!);
    }
}
