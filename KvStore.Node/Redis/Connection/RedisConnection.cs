using System.Net;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.PubSub;
using KvStore.Node.Redis.Tracking;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// The connection of one Redis client. This file holds the client's state and the services for command handlers;
/// RedisConnection.Pipeline.cs holds the loop that reads requests and writes replies. Unless documented otherwise, only
/// that loop may modify the state.
/// </summary>
internal sealed partial class RedisConnection(ConnectionContext transport, RedisListener listener, long id)
    : IRedisCaller, IThreadPoolWorkItem, IAsyncDisposable
{
    public RedisListener Listener => listener;

    /// <summary>The ID that <c>CLIENT ID</c> returns.</summary>
    public long Id { get; private set; } = id;

    /// <summary>The timestamp at which the client connected.</summary>
    public long ConnectedAt { get; } = listener.Loop.Timestamp;

    public string RemoteAddress => $"{RemoteEndPoint}";

    public string LocalAddress => $"{transport.LocalEndPoint}";

    /// <summary>A token that is canceled when the client disconnects.</summary>
    public CancellationToken Disconnected => transport.ConnectionClosed;

    /// <summary>The name set by <c>CLIENT SETNAME</c>; empty if there is none.</summary>
    public string Name { get; set; } = "";

    /// <summary>Identifies the client application: all its connections share a host and a name.</summary>
    public (IPAddress? Host, string Name) Application => ((RemoteEndPoint as IPEndPoint)?.Address, Name);

    /// <summary>The client library's name, set by <c>CLIENT SETINFO</c>.</summary>
    public string LibraryName { get; set; } = "";

    /// <summary>The client library's version, set by <c>CLIENT SETINFO</c>.</summary>
    public string LibraryVersion { get; set; } = "";

    public CallRecorder Calls => field ??= new(this);

    public ReplyQueue Replies { get; } = new(
        transport.Transport.Output, listener.PubSub, listener.Statistics, transport.Transport.Input.CancelPendingRead);

    /// <summary>The client's user and permissions. It has none before <see cref="TryStartSession"/>.</summary>
    public AclSession Session { get => field ??= new(this); private set; }

    /// <summary>Whether the client has yet to authenticate, in which case its requests must be small.</summary>
    public bool IsUnauthenticated
    {
        get => _requestReader.IsUnauthenticated;
        set => _requestReader.IsUnauthenticated = value;
    }

    /// <summary>The database that <c>SELECT</c> has chosen. A command in flight keeps the one it started in.</summary>
    public int Database { get; set; }

    /// <summary>The commands queued since <c>MULTI</c>, or null outside a transaction.</summary>
    public MultiState? Multi { get; set; }

    public List<WatchedKey> WatchedKeys { get; set; } = [];

    /// <summary>The client's pub/sub state, or null if it has never subscribed.</summary>
    public Subscriber? Subscriber { get; private set; }

    public bool HasSubscriptions => Subscriber?.IsActive == true;

    /// <summary>Whether the client is in RESP2's subscribed mode, which allows only a few commands.</summary>
    public bool IsInSubscribedMode => !Replies.IsResp3 && HasSubscriptions;

    /// <summary>Whether the client appears to use this connection for nothing but pub/sub.</summary>
    public bool IsPubSubOnly => HasSubscriptions && (!Replies.IsResp3 || LastWrite.Index == 0);

    /// <summary>The client-side caching state, or null if tracking is off.</summary>
    public TrackingClient? Tracking { get; set; }

    /// <summary>The invalidations to send to this client, for itself or for clients that redirect to it.</summary>
    public InvalidationQueue Invalidations =>
        field ?? Interlocked.CompareExchange(ref field, new InvalidationQueue(Id, Wake), null) ?? field;

    /// <summary>
    /// For <c>WAIT</c>: the log index of the client's last write, and how many followers had acknowledged that write
    /// when it completed.
    /// </summary>
    public (long Index, int ReplicatedTo) LastWrite { get; set; }

    /// <summary>
    /// Whether the most recent <c>INFO</c> or <c>ROLE</c> told the client that this node is the leader or, before
    /// either, whether it was the leader when the client connected.
    /// </summary>
    public bool KnowsNodeIsLeader { get; set; } = listener.Loop.Status.IsLeader;

    /// <summary>The blocking command that is in progress, or null. Any thread may read it.</summary>
    public SubmittedCommand? BlockedCommand
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <inheritdoc/>
    public string? ReadOnlyError { get; private set; }

    LocalScriptCache IRedisCaller.LocalScripts => listener.LocalScripts;

    private EndPoint? RemoteEndPoint => _relayedAddress ?? transport.RemoteEndPoint;

    CommandTable IRedisCaller.Commands => listener.Commands;

    bool IRedisCaller.CanReadAllKeys => Session.User is { CanReadAllKeys: true };

    bool IRedisCaller.CanFlush => listener.Options.AllowFlush;

    void IRedisCaller.Authorize(Command command, Arguments request, string context) =>
        Session.Authorize(command, request, context);

    bool IRedisCaller.IsPermitted(Command command, Arguments request) =>
        Session.User is { } user && user.Check(command, request) is null;

    int IRedisCaller.CountReceivers(Publication publication) => listener.PubSub.CountReceivers(publication);

    string ICommandCaller.GetInfo(Transaction txn, IReadOnlySet<string> sections) =>
        listener.Info.Format(txn, sections, this);

    /// <inheritdoc/>
    public int CountAcknowledgements() => RequiresLeader || listener.Loop.Status.IsWritableLeader
        ? LastWrite.ReplicatedTo
        : throw new CommandException("ERR WAIT cannot be used with replica instances.");

    /// <summary>Gives the client the state of a new connection, unless the users cannot be read.</summary>
    /// <returns>Null on success; otherwise the error with which the client's requests are answered.</returns>
    public string? TryStartSession()
    {
        IsUnauthenticated = true;
        if (listener.Loop.Unavailability is { } reason)
        {
            return $"LOADING {reason}";
        }

        try
        {
            Session = new AclSession(this);
        }
        catch (CorruptionException)
        {
            return DataCommand.DamagedDataError;
        }

        Session.Reset();
        _hasSession = true;
        return null;
    }

    /// <summary>
    /// Runs a handler on behalf of this client, subject to <see cref="DataCommand.RunWithinLimits"/>.
    /// </summary>
    public Reply RunHandler(DataHandler handler, Transaction txn, Arguments request, int database)
    {
        txn.Caller = this;
        txn.Select(database);
        var reply = DataCommand.RunWithinLimits(handler, txn, request);
        return DataCommand.GetReadBytes(txn) > Limits.LargeBytes ? AdmitReply(txn, reply) : reply;
    }

    /// <summary>
    /// Returns the leader's ID if this node is a follower that may run the client's scripts itself, or else null.
    /// </summary>
    public string? FindRemoteLeader() =>
        !RequiresLeader && listener.Loop.Status is { IsLeader: false, LeaderId: { } leaderId } ? leaderId : null;

    /// <summary>
    /// Runs a handler with scripts as a read of this follower's state. It fails if a script calls a write command.
    /// No other command of the client may be in flight.
    /// </summary>
    public async Task<Reply> RunOnFollowerAsync(DataHandler handler, Arguments request, string leaderId)
    {
        ReadOnlyError = ReplicationView.FormatReadOnlyError(listener.Loop, leaderId);
        try
        {
            return await ReadConsistentAsync(handler, request);
        }
        finally
        {
            ReadOnlyError = null;
        }
    }

    /// <summary>Returns the client's pub/sub state, creating it on first use.</summary>
    public Subscriber GetOrCreateSubscriber() => Subscriber ??= new Subscriber(ScheduleWake, Abort)
    {
        Changed = Relay is null ? null : Relay.OnSubscriptionChanged,
    };

    public int CountSubscriptions(ChannelKind kind) => Subscriber?.GetNames(kind).Count ?? 0;

    /// <summary>Writes the buffered pub/sub messages. Call only between two replies.</summary>
    public void WriteMessages() => Subscriber?.WriteTo(_output, Replies.IsResp3);

    /// <summary>Removes all subscriptions without sending confirmations.</summary>
    public void UnsubscribeAll()
    {
        if (Subscriber is { } subscriber)
        {
            listener.PubSub.UnsubscribeAll(subscriber);
            Subscriber = null;
        }
    }

    /// <summary>Registers the keys that a command is about to read, if the client caches them.</summary>
    public void TrackKeys(Command command, Arguments request)
    {
        if (Tracking is { TracksReads: true } tracking && !command.IsWrite)
        {
            foreach (var key in command.Keys.GetKeys(request))
            {
                listener.Tracking.TrackKey(tracking, key);
            }
        }
    }

    /// <summary>Turns client-side caching off.</summary>
    public void StopTracking()
    {
        if (Tracking is { } tracking)
        {
            listener.Tracking.Remove(tracking);
            Tracking = null;
        }
    }

    /// <summary>
    /// Sends the pending invalidations. They go through the reply queue, so that they follow every reply that may
    /// contain a value from before the change.
    /// </summary>
    public void WriteInvalidations()
    {
        if (!Invalidations.HasPending)
        {
            return;
        }

        foreach (var keys in Invalidations.Drain())
        {
            if (Replies.IsResp3 && Tracking is { IsRedirectBroken: true, Redirect: { } redirect })
            {
                Replies.Add(Reply.Push("tracking-redir-broken", redirect.ClientId));
                return;
            }

            if (Replies.IsResp3)
            {
                Replies.Add(Reply.Push("invalidate", keys));
            }
            else if (IsInSubscribedMode)
            {
                Replies.Add(Reply.Push("message", "__redis__:invalidate", keys));
            }
        }
    }

    /// <summary>
    /// Releases the client's state, and waits until it has read its replies or the send timeout passes.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        ReleaseRequestMemory();
        Invalidations.Close();
        Subscriber?.Changed = null;
        UnsubscribeAll();
        Tracking?.Redirect?.Add(null); // The application may not know yet that its cache is no longer kept fresh.
        StopTracking();
        var closing = transport.DisposeAsync().AsTask();
        await closing.WaitAsync(SendTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        transport.Abort();
        await closing;
    }
}
