using System.Net;
using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis;

/// <summary>
/// The state of one Redis client, as command handlers see it. Unless documented otherwise, only the client's request
/// loop and the handlers that it runs may modify it.
/// </summary>
internal sealed class RedisConnection : IRedisCaller, IThreadPoolWorkItem, IAsyncDisposable
{
    /// <summary>
    /// The number of keys that a connection handles before it yields its thread. The keys may be on disk, and the
    /// thread has other clients to serve.
    /// </summary>
    public const int MaxKeysPerYield = 50;

    private readonly ConnectionContext _transport;
    private TaskCompletionSource? _wakeWhileBlocked;
    private TaskCompletionSource? _pauseInterrupted; // Null unless a request waits for the end of a pause.
    private IPEndPoint? _relayedAddress;
    private volatile bool _isCloseRequested;
    private volatile bool _isKilled;
    private volatile bool _isLeaderCheckRequested;

    public RedisConnection(ConnectionContext transport, RedisServer server, long id)
    {
        var pipe = transport.Transport;
        _transport = transport;
        Server = server;
        Id = id;
        Ticket = transport.GetTicket();
        IsRemote = !ProtectedMode.IsLocal(transport.RemoteEndPoint);
        ConnectedAt = server.Time.GetTimestamp();
        KnowsNodeIsLeader = server.Status.IsLeader;
        Account = transport.GetAccount();
        Calls = new CallRecorder(this);
        Replies = new ReplyQueue(
            pipe.Output, Account, server.PubSub, server.Statistics, Calls, pipe.Input.CancelPendingRead)
        {
            Node = server.Node,
        };
        Output = new ClientOutput(this);
        Reads = new ClientReads(this);
        ReadIndex = new ClientReadIndex(this);
        Aborts = new CommandAborts(this);
        Memory = new ClientMemory(this);
        Routing = server.Shards is { } router ? new ClientRouting(this, router) : null;
        Account.Describe = () => $"the Redis client id={Id} addr={RemoteAddress} name={ClientInfo.Shorten(Name)} "
            + $"user={(HasSession ? Session.User?.Name : null)}";
    }

    public RedisServer Server { get; }

    public AdmissionTicket Ticket { get; }

    public ReplyQueue Replies { get; }

    public ClientOutput Output { get; }

    public ClientReads Reads { get; }

    public ClientReadIndex ReadIndex { get; }

    /// <summary>Null unless the client <see cref="IsReader"/>.</summary>
    public UnsharedScripts? UnsharedScripts { get; private set; }

    public CommandAborts Aborts { get; }

    public CallRecorder Calls { get; }

    public ClientMemory Memory { get; }

    /// <summary>Null unless the node belongs to a shard.</summary>
    public ClientRouting? Routing { get; }

    /// <summary>Whether the client has named that library with <c>CLIENT SETINFO</c>.</summary>
    public bool IsStackExchangeRedis => LibraryName.StartsWith("SE.Redis", StringComparison.Ordinal);

    /// <inheritdoc/>
    public MemoryAccount Account { get; }

    /// <summary>The ID that <c>CLIENT ID</c> returns.</summary>
    public long Id { get; private set; }

    /// <summary>The timestamp at which the client connected.</summary>
    public long ConnectedAt { get; }

    public EndPoint? RemoteEndPoint => _relayedAddress ?? _transport.RemoteEndPoint;

    /// <summary>Whether the client, or its proxy, is on another machine than this node.</summary>
    public bool IsRemote { get; private set; }

    public string RemoteAddress => FormatAddress(RemoteEndPoint);

    public string LocalAddress => FormatAddress(_transport.LocalEndPoint);

    /// <summary>A token that is canceled when the client disconnects.</summary>
    public CancellationToken Disconnected => _transport.ConnectionClosed;

    /// <summary>
    /// Whether the client's proxy takes no more replies, because it has moved or dropped the client. One that is only
    /// <see cref="Disconnected"/> may have closed just its sending side. Any thread may read it.
    /// </summary>
    public bool IsAbandoned => _transport is TunnelStream { IsClosed: true };

    /// <summary>The name set by <c>CLIENT SETNAME</c>; empty if there is none.</summary>
    public string Name { get; set; } = "";

    /// <summary>Identifies the client application: all its connections share a host and a name.</summary>
    public (IPAddress? Host, string Name) Application => ((RemoteEndPoint as IPEndPoint)?.Address, Name);

    /// <summary>The client library's name, set by <c>CLIENT SETINFO</c>.</summary>
    public string LibraryName { get; set; } = "";

    /// <summary>Whether the client has sent <c>CLIENT NO-TOUCH ON</c>.</summary>
    public bool IsNoTouch { get; set; }

    /// <summary>Whether the client has sent <c>CLIENT CAPA redirect</c>.</summary>
    public bool FollowsRedirects { get; set; }

    /// <summary>The client library's version, set by <c>CLIENT SETINFO</c>.</summary>
    public string LibraryVersion { get; set; } = "";

    /// <summary>The client's user and permissions. It has none before <see cref="TryStartSession"/>.</summary>
    public AclSession Session { get => field ??= new(this); private set; }

    /// <summary>Whether the client has yet to authenticate, in which case its requests must be small.</summary>
    public bool IsUnauthenticated => !HasSession || Session.User is null || !Ticket.IsAdmitted;

    /// <summary>Whether <see cref="TryStartSession"/> has succeeded.</summary>
    public bool HasSession { get; private set; }

    /// <summary>The database that <c>SELECT</c> has chosen. A command in flight keeps the one it started in.</summary>
    public int Database { get; set; }

    /// <summary>The commands queued since <c>MULTI</c>, or null outside a transaction.</summary>
    public MultiState? Multi { get; set; }

    /// <summary>Ends a <c>WAIT</c> or a blocked read for <c>CLIENT UNBLOCK</c>; completed once that is over.</summary>
    public TaskCompletionSource<Reply>? WaitUnblocking { get; set; }

    /// <summary>The keys that the next <c>EXEC</c> checks, or null if there are none.</summary>
    public WatchedKeySet? WatchedKeys { get; set; }

    /// <summary>The client's pub/sub state, or null if it has never subscribed.</summary>
    public Subscriber? Subscriber { get; private set; }

    /// <summary>Whether the client <see cref="IsSubscribed"/> or <see cref="IsMonitor"/>.</summary>
    public bool HasSubscriptions => Subscriber?.IsActive == true;

    /// <summary>Whether the client is subscribed to a channel or a pattern.</summary>
    public bool IsSubscribed => Subscriber?.HasChannels == true;

    /// <summary>Whether the client has sent <c>MONITOR</c>.</summary>
    public bool IsMonitor => CountSubscriptions(ChannelKind.Monitor) > 0;

    /// <summary>Whether the client is in RESP2's subscribed mode, which allows only a few commands.</summary>
    public bool IsInSubscribedMode => !Replies.IsResp3 && IsSubscribed;

    /// <summary>Whether the client appears to use this connection for nothing but pub/sub.</summary>
    public bool IsPubSubOnly => HasSubscriptions && (!Replies.IsResp3 || LastWrite.Index == 0);

    /// <summary>The client-side caching state, or null if tracking is off.</summary>
    public TrackingClient? Tracking { get; set; }

    /// <summary>The ID of the client that gets the invalidations: 0 for this one, and -1 if tracking is off.</summary>
    public long RedirectId => Tracking is { } tracking ? tracking.Redirect?.ClientId ?? 0 : -1;

    /// <summary>The invalidations to send to this client, for itself or for clients that redirect to it.</summary>
    public InvalidationQueue Invalidations =>
        field ?? Interlocked.CompareExchange(ref field, new InvalidationQueue(Id, Account, Wake), null) ?? field;

    /// <summary>
    /// For <c>WAIT</c>: the log index of the client's last write, and how many followers had acknowledged that write
    /// when it completed.
    /// </summary>
    public (long Index, int ReplicatedTo) LastWrite { get; set; }

    /// <summary>
    /// Whether the most recent <c>INFO</c> or <c>ROLE</c> told the client that this node is the leader or, before
    /// either, whether it was the leader when the client connected.
    /// </summary>
    public bool KnowsNodeIsLeader { get; set; }

    /// <summary>The client's span for its next command or transaction, or null.</summary>
    public ActivityContext? TraceParent { get; set; }

    /// <summary>What <c>REPLCONF</c> has asked of the <c>SYNC</c> that follows it.</summary>
    public SyncOptions SyncOptions { get; set; }

    /// <summary>Whether the client has set something that applies to only one command or transaction.</summary>
    public bool HasStateForNextCommand =>
        TraceParent is not null || Tracking?.CachesNextCommand is not null || SyncOptions != SyncOptions.None;

    /// <summary>The blocking command that is in progress, or null. Any thread may read it.</summary>
    public SubmittedCommand? BlockedCommand
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether the client is being sent an export, which can take hours. Any thread may read it.</summary>
    public bool IsExporting
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Whether the client waits for a key, in <c>WAIT</c>, or in a pause. Any thread may read it.</summary>
    public bool IsBlocked =>
        BlockedCommand is { IsBlocked: true } || WaitUnblocking is { Task.IsCompleted: false } || IsPaused;

    /// <summary>Whether a request waits for the end of a <c>CLIENT PAUSE</c>. Any thread may read it.</summary>
    public bool IsPaused => Volatile.Read(ref _pauseInterrupted) is not null;

    /// <summary>The state of the relay protocol, or null if the client is connected directly.</summary>
    public RelayedSession? Relay { get; private set; }

    /// <summary>
    /// Whether only the leader may serve this client. On any other node, a command must throw
    /// <see cref="LeadershipLostException"/> rather than return an error or a stale value.
    /// </summary>
    public bool RequiresLeader => Relay is { Reader: null };

    /// <summary>The zone of the address that the client has dialed, which can be a proxy's; null for none.</summary>
    public string? Zone => Relay is { } relay ? relay.ProxyZone : Server.Options.Zone;

    /// <summary>Whether the client uses the reader endpoint. Even the leader is then a replica to it.</summary>
    public bool IsReader => Relay is { Reader: not null };

    /// <summary>The endpoint through which the client is connected; null for this node's own port.</summary>
    public ProxyEndpoint? Endpoint => IsReader ? ProxyEndpoint.Reader : RequiresLeader ? ProxyEndpoint.Primary : null;

    /// <summary>Wakes a blocked read, which has to notice <see cref="RequestClose"/>; null if there is none.</summary>
    public TaskCompletionSource? BlockedRead
    {
        get => Volatile.Read(ref field);
        set => Interlocked.Exchange(ref field, value);
    }

    /// <summary>Whether the client has its replies and has sent no more. Any thread may read it.</summary>
    public bool IsIdle { get; set; }

    /// <summary>The timestamp at which the sweep for idle clients last found this one busy.</summary>
    public long LastBusyAt { get; set; }

    /// <summary>Whether one of the client's requests has closed the connection, so that no other executes.</summary>
    public bool IsClosing { get; set; }

    /// <summary>Whether <see cref="RequestClose"/> has been called.</summary>
    public bool IsCloseRequested => _isCloseRequested;

    /// <summary>Whether the connection has ended. Its commands can still be in flight.</summary>
    public bool IsDisposed { get; private set; }

    /// <summary>Whether <see cref="Kill"/> has been called.</summary>
    public bool IsKilled => _isKilled;

    string? IRedisCaller.ReadOnlyError => Reads.ReadOnlyError;

    LocalScriptCache IRedisCaller.LocalScripts => Server.LocalScripts;

    RunningScripts IRedisCaller.RunningScripts => Server.RunningScripts;

    CommandTable IRedisCaller.Commands => Server.Commands;

    bool IDataCaller.CanFlush => Server.Options.AllowFlush;

    long IDataCaller.ClientMemoryBytes => Server.Memory.LimitBytes;

    string? IRedisCaller.CheckPermission(Command command, Arguments request, string context, Transaction? txn) =>
        Session.CheckPermission(command, request, context, txn);

    bool IRedisCaller.IsPermitted(Command command, Arguments request, Transaction txn) =>
        Session.User is { } user && user.Check(command, request, txn) is null;

    bool IDataCaller.CanReadAllKeys(Arguments request, Transaction txn) =>
        Session.User is { } user && user.CanReadAllKeys(Server.Commands.Get(request), request, txn);

    string ISearchCaller.DescribeUser() => Session.User?.Fingerprint ?? "";

    bool ISearchCaller.CanAccessPrefix(
        Arguments request, ReadOnlyMemory<byte> prefix, KeyAccess access, Transaction txn) =>
        Session.User is { } user && user.CanAccessPrefix(Server.Commands.Get(request), request, prefix, access, txn);

    Func<ReadOnlyMemory<byte>, bool> ISearchCaller.CreateKeyFilter(Arguments request, Transaction txn) =>
        Session.User?.CreateKeyFilter(Server.Commands.Get(request), request, txn) ?? (static _ => false);

    void ISearchCaller.Defer(Transaction txn, Action effect)
    {
        var effects = CallerEffects.GetOrCreate(txn, this);
        CommandException.ThrowIf(effects.Deferred is not null, "ERR a transaction or script can open one cursor");
        effects.Deferred = effect;
    }

    int IRedisCaller.CountReceivers(Publication publication, Transaction txn) =>
        Server.PubSub.CountReceivers(publication, txn);

    void IRedisCaller.OnScriptCall(Command command, Arguments request, Transaction txn)
    {
        if (Server.Monitors.IsWatched(IsReader) && !command.Has(CommandFlags.SkipMonitor))
        {
            CallerEffects.GetOrCreate(txn, this).AddScriptCall(request, txn);
        }
    }

    void ICommandCaller.ThrowIfAborted(long steps) => Aborts.ThrowIfAborted(steps);

    string ICommandCaller.GetInfo(Transaction txn, IReadOnlySet<string> sections) =>
        Server.Info.Format(txn, sections, this);

    /// <inheritdoc/>
    public int CountAcknowledgements() => RequiresLeader || (!IsReader && Server.Status.IsWritableLeader)
        ? LastWrite.ReplicatedTo
        : throw new CommandException("ERR WAIT cannot be used with replica instances.");

    /// <summary>Gives the client the state of a new connection, unless the users cannot be read.</summary>
    /// <returns>Null on success; otherwise the error with which the client's requests are answered.</returns>
    public string? TryStartSession()
    {
        if (Server.Node.Unavailability is { } reason)
        {
            return $"LOADING {reason}";
        }

        try
        {
            Session = new AclSession(this);
        }
        catch (CorruptionException)
        {
            return HandlerLimits.DamagedDataError;
        }

        Session.Reset();
        HasSession = true;
        return null;
    }

    /// <summary>
    /// Admits the client if it needs no password and there is room, and tells its proxy. Without room, it can still log
    /// in as the operator. Call only between two replies.
    /// </summary>
    public void AdmitIfPossible()
    {
        if (!HasSession && TryStartSession() is not null)
        {
            return;
        }

        Session.RetryAdmission();
        if (Session.User is not null && !Ticket.IsAdmitted && Ticket.TryAdmit(isOperator: false))
        {
            Relay?.OnAuthenticated(isOperator: false);
        }
    }

    /// <summary>Counts the client toward the limit on clients, because it is a user now, and tells its proxy.</summary>
    /// <exception cref="CommandException">There is no room, and the connection closes after this error.</exception>
    public void Admit(User user)
    {
        if (Ticket.IsAdmitted)
        {
            return;
        }

        var isOperator = user == Server.Users.Operator;
        if (!Ticket.TryAdmit(isOperator))
        {
            IsClosing = true;
            Server.Statistics.Add(Counter.RejectedConnections);
            throw new CommandException($"ERR max number of clients reached. {Ticket.RefusalMessage}");
        }

        Relay?.OnAuthenticated(isOperator);
    }

    /// <summary>Runs a handler on behalf of this client, subject to the <see cref="HandlerLimits"/>.</summary>
    /// <param name="isNoTouch">What <see cref="IsNoTouch"/> was when the request arrived; null for what it is.</param>
    public Reply RunHandler(
        DataHandler handler, Transaction txn, Arguments request, int database, bool? isNoTouch = null)
    {
        txn.Caller = this;
        txn.IsNoTouch = isNoTouch ?? IsNoTouch;
        txn.Select(database);
        return HandlerLimits.Run(handler, txn, request);
    }

    /// <summary>
    /// Submits a command to the replication loop, behind the client's earlier ones. If it is a read and this node
    /// sequences no commands, it waits for those instead, and then reads the visible state.
    /// </summary>
    /// <returns>A task that completes when the client's next command may start.</returns>
    public ValueTask SubmitAsync(SubmittedCommand command)
    {
        if (!command.CanSubmit)
        {
            return RunInOrderAsync(command);
        }

        Replies.Submit(command);
        return ValueTask.CompletedTask;
    }

    /// <inheritdoc cref="ConnectionExtensions.ReadAhead"/>
    public void ReadAhead(bool isEnabled) => _transport.ReadAhead(isEnabled);

    /// <summary>
    /// Returns the leader's ID if this node is a follower that may run the client's scripts itself, or else null.
    /// </summary>
    public string? FindRemoteLeader() =>
        Relay is null && Server.Status is { IsLeader: false, LeaderId: { } leaderId } ? leaderId : null;

    /// <summary>Returns the client's pub/sub state, creating it on first use.</summary>
    public Subscriber GetOrCreateSubscriber() => Subscriber ??= new Subscriber(Account, ScheduleWake)
    {
        Changed = Relay is null ? null : Relay.OnSubscriptionChanged,
        Disconnect = Kill,
    };

    public int CountSubscriptions(ChannelKind kind) => Subscriber?.GetNames(kind).Count ?? 0;

    /// <summary>Removes all subscriptions without sending confirmations.</summary>
    public void UnsubscribeAll()
    {
        if (Subscriber is { } subscriber)
        {
            Server.PubSub.UnsubscribeAll(subscriber);
            subscriber.DiscardMessages();
            Subscriber = null;
        }
    }

    /// <inheritdoc/>
    public void TrackKeys(Command command, Arguments request, Transaction? pinned = null)
    {
        if (Tracking is { TracksReads: true } tracking && !command.IsWrite)
        {
            foreach (var key in command.Keys.GetKeys(request))
            {
                var isNew = Server.Tracking.TrackKey(tracking, key, Invalidations.LastWriteNumber);
                if (isNew && pinned is not null && MayHaveChanged(pinned, key))
                {
                    tracking.Invalidate(ByteString.CopyFrom(key.Span));
                }
            }
        }
    }

    /// <summary>Turns client-side caching off.</summary>
    public void StopTracking()
    {
        if (Tracking is { } tracking)
        {
            Server.Tracking.Remove(tracking);
            Tracking = null;
        }
    }

    /// <summary>
    /// Closes the connection gracefully, after the requests that it has received have their replies. A proxy then moves
    /// its client to the leader. Thread-safe.
    /// </summary>
    public void RequestClose()
    {
        Interlocked.Exchange(ref _isCloseRequested, true);
        Volatile.Read(ref _pauseInterrupted)?.TrySetResult();
        BlockedRead?.TrySetResult();
        Wake();
    }

    /// <summary>
    /// Closes the connection gracefully, unless the client has already learned from this node that the node is now the
    /// leader. Thread-safe.
    /// </summary>
    public void RequestCloseUnlessLeaderKnown()
    {
        _isLeaderCheckRequested = true;
        Wake();
    }

    /// <summary>Returns whether <see cref="RequestCloseUnlessLeaderKnown"/> was called since the last time.</summary>
    public bool TakeLeaderCheckRequest() =>
        _isLeaderCheckRequested && Interlocked.Exchange(ref _isLeaderCheckRequested, false);

    /// <summary>
    /// Closes the connection after the replies to the commands that have started, and ends a blocked or long-running
    /// one. The client gets no more messages or invalidations. Thread-safe.
    /// </summary>
    public void Kill()
    {
        _isKilled = true;
        if (Subscriber is { } subscriber)
        {
            Server.PubSub.OnKilled(subscriber);
        }

        RequestClose();
        BlockedCommand?.Unblock(Reply.NullArray);
    }

    /// <summary>Wakes the request loop, but never within the call. Thread-safe.</summary>
    /// <remarks>
    /// A socket thread first serves its ready sockets, so the messages that all of them publish reach a subscriber in
    /// one packet.
    /// </remarks>
    public void ScheduleWake() => Post(this);

    /// <summary>Runs short work on the thread that serves this client, but never within the call.</summary>
    public void Post(IThreadPoolWorkItem work) => _transport.Post(work);

    /// <summary>Closes the connection immediately, and discards unsent replies. Thread-safe.</summary>
    public void Abort() => _transport.Abort();

    /// <summary>Makes the current command the last one of the connection.</summary>
    /// <returns><paramref name="lastReply"/>, for the handler to return.</returns>
    public Reply CloseAfter(Reply lastReply)
    {
        IsClosing = true;
        return lastReply;
    }

    /// <summary>Runs a handler after all earlier commands have replied, and adds its reply.</summary>
    /// <returns>A task that completes with the handler, so that the client's later commands wait for it.</returns>
    public async ValueTask ExecuteInOrderAsync(AsyncHandler handler, Arguments request)
    {
        await Output.DrainAsync(drainAll: true);
        if (UnsharedScripts is { } scripts)
        {
            await scripts.Sharing; // The send below must not wait for this while the handler may use the output.
        }

        Calls.RestartTimer();
        var reply = handler(this, request);
        if (!reply.IsCompleted)
        {
            var isBlocking = Calls.Current?.Has(CommandFlags.Blocking) == true;
            if (isBlocking)
            {
                Memory.OnBlocked(request);
            }

            try
            {
                await Output.SendAsync();
                if (isBlocking)
                {
                    await PushUntilAsync(reply);
                }
            }
            catch
            {
                // The handler uses the client's state and its receive buffer, so it must end before they are released.
                Kill();
                await ((Task)reply).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
        }

        Replies.Add(await reply);
        Output.WriteOwnInvalidations();
    }

    /// <summary>
    /// Waits while the output <see cref="ClientOutput.IsBackedUp"/>, unless the client is killed or has to leave for
    /// another node. A client may send a whole pipeline before it reads, so its input is received meanwhile.
    /// </summary>
    public async Task WaitUntilReadAsync()
    {
        await Output.DrainAsync(drainAll: true);
        while (true)
        {
            var woken = ListenForWake();
            await Output.SendReadyAsync();
            if (!Output.IsBackedUp || IsKilled || (Relay is not null && IsCloseRequested))
            {
                break;
            }

            ReadAhead(isEnabled: true);
            await woken;
        }

        ReadAhead(isEnabled: false);
    }

    /// <summary>
    /// Answers the earlier requests, and waits until a pause ends, the client disconnects, or a close is requested.
    /// </summary>
    public async Task WaitWhilePausedAsync(Task resumed)
    {
        await Output.DrainAsync(drainAll: true);
        await Output.SendReadyAsync();
        var interrupted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using (Disconnected.Register(() => interrupted.TrySetResult()))
        {
            Account.IsPaused = true;
            Interlocked.Exchange(ref _pauseInterrupted, interrupted);
            await (IsCloseRequested ? Task.CompletedTask : PushUntilAsync(Task.WhenAny(resumed, interrupted.Task)));
            Volatile.Write(ref _pauseInterrupted, null);
            Account.IsPaused = false;
        }

        Calls.RestartTimer();
    }

    /// <summary>Turns the connection into that of a proxy's client.</summary>
    /// <param name="isTrusted">Whether the proxy has authenticated, so that the address is shown and throttled.</param>
    public void RelayThrough(RelayedSession relay, long clientId, IPEndPoint clientAddress, bool isTrusted)
    {
        Invariant.Check(
            Relay is null && !Replies.HasPending, $"Client {Id} was in use before it was relayed.");
        Id = clientId;
        Invalidations.ClientId = clientId;
        Invalidations.AttemptNumber = relay.Receipts.Attempt.Number;
        _relayedAddress = isTrusted ? clientAddress : null;
        Ticket.SetClientAddress(RemoteEndPoint as IPEndPoint);
        Relay = relay;
        UnsharedScripts = IsReader ? new UnsharedScripts(this) : null;
        Replies.RelayThrough(relay);

        // Until now, the connection has passed for a client at the proxy's address.
        IsRemote |= !ProtectedMode.IsLocal(clientAddress);
        if (IsRemote && HasSession)
        {
            Session.Reset();
            if (Session.User is null && Ticket.IsAdmitted)
            {
                Ticket.Revoke();
            }
        }
    }

    /// <summary>
    /// Releases the client's state, and waits until it has read its replies or a minute has passed.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        IsDisposed = true;
        if (Memory.HasLargeSession)
        {
            await Task.Yield();
        }

        Relay?.Receipts.Dispose();
        Invalidations.Close();
        Subscriber?.Changed = null;
        UnsubscribeAll();
        Tracking?.Redirect?.Add(null); // The application may not know yet that its cache is no longer kept fresh.
        StopTracking();

        // A client that did not expect the close may be sending more.
        await _transport.CloseAsync(lingers: IsCloseRequested && !IsKilled && _transport is not TunnelStream);
    }

    /// <summary>Makes the request loop look for work. Thread-safe.</summary>
    public void Wake()
    {
        _transport.Transport.Input.CancelPendingRead();
        Interlocked.Exchange(ref _wakeWhileBlocked, null)?.TrySetResult();
    }

    void IThreadPoolWorkItem.Execute() => Wake();

    // A listener on all interfaces reports an IPv4 address as an IPv6 one, which is not what CLIENT KILL is given.
    private static string FormatAddress(EndPoint? endPoint) =>
        endPoint is IPEndPoint { Address.IsIPv4MappedToIPv6: true } mapped
            ? $"{mapped.Address.MapToIPv4()}:{mapped.Port}"
            : $"{endPoint}";

    // One registration stands for the key in every database, and the script may select another one later.
    private static bool MayHaveChanged(Transaction txn, ReadOnlyMemory<byte> key) =>
        Enumerable.Range(0, DatabaseCatalog.DatabaseCount)
            .Any(database => txn.Source.WasWritten(txn.Catalog.GetNamespace(database), key.Span, txn.StartSequence));

    private ValueTask RunInOrderAsync(SubmittedCommand command) =>
        ExecuteInOrderAsync((_, _) => command.RunAsync(), request: default);

    private Task ListenForWake()
    {
        var woken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _wakeWhileBlocked, woken);
        return woken.Task;
    }

    // A blocked client still receives its messages and invalidations. Its disconnection arrives behind whatever it has
    // pipelined, so that is received too.
    private async Task PushUntilAsync(Task unblocked)
    {
        ReadAhead(isEnabled: true);
        var hasWaited = false;
        while (!unblocked.IsCompleted && (Subscriber is not null || Tracking is not null || Relay is not null))
        {
            var woken = ListenForWake();

            // In this order: a command that is still blocked gets its receipt after every entry that was committed.
            var commitIndex = Server.Status.CommitIndex;
            if (hasWaited && IsBlocked)
            {
                Relay?.OnBlocked(commitIndex);
            }

            hasWaited = true;
            await Output.SendReadyAsync();
            await Task.WhenAny(unblocked, woken);
        }

        await unblocked.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        ReadAhead(isEnabled: false);
    }
}
