using System.IO.Pipelines;
using System.Net;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Node.Redis.Tracking;
using KvStore.Node.Replication;
using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// A client's connection. Its writes go to the loop in their order, without waiting for each other, and the replies
/// leave in that order. It waits in one place: for what the client sends, and for its oldest open command, which wakes
/// it there.
/// </summary>
internal sealed class RedisConnection(ConnectionContext transport, RedisListener listener, long id)
    : IAsyncDisposable, ICommandCaller
{
    private const int FlushBytes = 64 << 10;
    private const int StrangersBytesMax = 64 << 10; // Of all that they send, since they need not read what is replied.

    private static readonly TimeSpan UnreadPatience = TimeSpan.FromMinutes(1);

    private readonly PipeReader _input = transport.Transport.Input;
    private readonly PipeWriter _output = transport.Transport.Output;
    private readonly RequestReader _requests = new();
    private readonly Transaction _shown =
        new(listener.Loop.Visible, isSingleKey: true) { StepBudget = CommandQueue.MaxShortSteps };

    private long _strangersBytes;
    private long _requestsInPool; // Each may read the disk, while other work waits for the thread.
    private bool _isEnding;
    private volatile bool _isToEnd;
    private volatile bool _isToKnowLeader;
    private volatile bool _isOver;

    /// <summary>So many keys take their time, if they are on disk; this thread has other clients.</summary>
    public const int KeysInTurnMax = 50;

    public RedisListener Listener => listener;

    public long Id => id;

    /// <summary>When the client came; a timestamp.</summary>
    public long Since { get; } = listener.Loop.Timestamp;

    public string Address => $"{transport.RemoteEndPoint}";

    /// <summary>Cancelled when the client is gone.</summary>
    public CancellationToken Closed => transport.ConnectionClosed;

    public string OwnAddress => $"{transport.LocalEndPoint}";

    /// <summary>Whether the client gets nothing more; any thread.</summary>
    public bool IsOver => _isOver;

    public string Name { get; set; } = "";

    /// <summary>Whose name it is, among all connections of one program.</summary>
    public (IPAddress? Address, string Name) Client => ((transport.RemoteEndPoint as IPEndPoint)?.Address, Name);

    /// <summary>What the client was made with, and its version, as it says.</summary>
    public (string Name, string Version) Library { get; set; } = ("", "");

    /// <summary>What it has called.</summary>
    public CallRecorder Calls => field ??= new(this);

    public ReplyQueue Replies { get; } = new(
        transport.Transport.Output,
        listener.Channels,
        listener.Statistics,
        transport.Transport.Input.CancelPendingRead);

    /// <summary>Whether the client has yet to show a password.</summary>
    public bool IsStranger { get => _requests.IsUnauthenticated; set => _requests.IsUnauthenticated = value; }

    /// <summary>Who the client is.</summary>
    public AclSession Login => field ??= new(this);

    /// <summary>What stands between <c>MULTI</c> and <c>EXEC</c>; null outside.</summary>
    public MultiState? Multi { get; set; }

    /// <summary>
    /// The keys under <c>WATCH</c>, the versions that they had (null for none), and since when they are watched.
    /// </summary>
    public List<(byte[] Key, LogPosition? Version, long Since)> Watched { get; set; } = [];

    /// <summary>What it has subscribed to, and what that has brought; null when it never has.</summary>
    public Subscriber? Subscriber { get; set; }

    /// <summary>Whether it hears messages, and can ask for nothing else meanwhile: so it is in RESP2.</summary>
    public bool IsListening => !Replies.IsResp3 && Subscriber?.IsActive == true;

    /// <summary>Whether it has a connection for messages alone.</summary>
    public bool OnlyListens => Subscriber?.IsActive == true && (!Replies.IsResp3 || LastWrite.Version == 0);

    /// <summary>Which keys the client keeps in its own memory; null when it keeps none.</summary>
    public TrackingClient? Tracker { get; set; }

    /// <summary>Those that it has to forget.</summary>
    public InvalidationQueue Forgotten { get; } = new(transport.Transport.Input.CancelPendingRead);

    /// <summary>To how many channels or patterns it has subscribed.</summary>
    public int CountOf(ChannelKind kind) => Subscriber?.NamesOf(kind).Count ?? 0;

    /// <summary>
    /// Where the last write stands in the log, and how many followers had it when it was answered; for <c>WAIT</c>.
    /// </summary>
    public (long Version, int ReplicatedTo) LastWrite { get; set; }

    /// <summary>The command that waits for a key, perhaps; any thread.</summary>
    public SubmittedCommand? Waiting { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>
    /// Takes no more requests, and ends the connection once the open ones have their replies; any thread.
    /// </summary>
    public void End()
    {
        _isToEnd = true;
        Wake();
    }

    /// <summary>
    /// This node leads now: does as <see cref="End()"/>, unless the client has heard that from it by then; any thread.
    /// </summary>
    public void EndUnlessTold()
    {
        _isToKnowLeader = true;
        Wake();
    }

    /// <summary>Has it look what there is to do; any thread.</summary>
    public void Wake() => _input.CancelPendingRead();

    public void Abort() => transport.Abort();

    /// <summary>Replies, and ends the connection.</summary>
    public Reply End(Reply last)
    {
        _isEnding = true;
        return last;
    }

    /// <summary>Carries out a function on keys for this client.</summary>
    /// <inheritdoc cref="DataCommand.RunWithinLimits"/>
    public Reply Run(DataHandler function, Transaction keys, Arguments request)
    {
        keys.Caller = this;
        return DataCommand.RunWithinLimits(function, keys, request);
    }

    /// <inheritdoc />
    public string Describe(Transaction txn, IReadOnlySet<string> sections) =>
        listener.Info.Describe(txn, sections, this);

    /// <summary>Reads on this thread what the node shows.</summary>
    /// <returns>
    /// False when that takes too long, or the disk, or the elements of a collection have changed meanwhile.
    /// </returns>
    public bool TryRead(DataHandler read, Arguments request, out Reply reply)
    {
        // Behind one read from disk a pipeline goes on in the pool: there the next ones cost neither a change of
        // threads nor a packet each.
        using var place = listener.Loop.TryAcquireDiskReadPermit();
        _shown.IsCacheOnly = !place.IsAcquired;
        try
        {
            _shown.Begin(listener.Loop.ClusterTimeMs);
            reply = Run(read, _shown, request);
            var isCurrent = _shown.Validate(_shown.NowMs);
            Calls.Looked(isCurrent ? _shown.Lookups : default);
            return isCurrent;
        }
        catch (OffloadRequiredException)
        {
            reply = default;
            return false;
        }
    }

    /// <summary>Reads keys as of one moment.</summary>
    /// <param name="isInPlace">False for who has tried that on this thread, in vain.</param>
    public async Task<Reply> ReadConsistentAsync(DataHandler read, Arguments request, bool isInPlace = true)
    {
        try
        {
            var reply = await listener.Loop.ReadAsync(
                keys =>
                {
                    var reply = Run(read, keys, request);
                    listener.Statistics.Looked(keys.Lookups);
                    return reply;
                },
                tryInline: isInPlace);
            return reply.Result;
        }
        catch (OffloadRequiredException)
        {
            return Reply.Error("TRYAGAIN What the command reads changes faster than it can read.");
        }
    }

    /// <summary>
    /// Carries out a command that takes its time, once all before it have their replies. What is behind it waits.
    /// </summary>
    public async ValueTask AnswerAsync(Func<RedisConnection, Arguments, Task<Reply>> answer, Arguments request)
    {
        await CatchUpAsync(isAll: true);
        Calls.Begin();
        var reply = answer(this, request);
        await (reply.IsCompleted ? ValueTask.CompletedTask : FlushAsync());
        Replies.Add(await reply);
    }

    /// <summary>Answers the client until one of the two ends the connection.</summary>
    /// <exception cref="IOException">The client is gone.</exception>
    /// <exception cref="TimeoutException">It sends, and does not read.</exception>
    public async Task AnswerAsync()
    {
        var isLast = false;
        while (!isLast)
        {
            await SendAsync();
            Replies.Watch();
            var received = await _input.ReadAsync();
            var rest = received.Buffer;
            isLast = received.IsCompleted || _isToEnd;
            var isToKnowLeader = _isToKnowLeader && Interlocked.Exchange(ref _isToKnowLeader, false);
            if (SocketThreads.ExceedsInlineLimit(rest.Length)
                || (LoopThread.IsCurrent && (isLast || isToKnowLeader || !rest.IsEmpty)))
            {
                await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.
            }

            if (!rest.IsEmpty)
            {
                Calls.Begin();
            }

            while (!_isEnding && _requests.TryRead(ref rest, out var request))
            {
                if (request.Count > KeysInTurnMax
                    || (Thread.CurrentThread.IsThreadPoolThread && ++_requestsInPool % KeysInTurnMax == 0))
                {
                    await Task.Yield();
                }

                try
                {
                    await ExecuteAsync(request);
                }
                catch (CommandException e)
                {
                    Replies.Add(e.Reply);
                }

                Calls.End(request);
                Replies.SilentFor -= Replies.SilentFor is 0 or int.MaxValue ? 0 : 1;
                if (Tracker?.NextIsKept is not null && Multi is null && !request.Is(0, "CLIENT"u8))
                {
                    Tracker.NextIsKept = null;
                }

                _strangersBytes = IsStranger ? _strangersBytes + request.ByteCount : 0;
                _isEnding |= _strangersBytes > StrangersBytesMax;
                if (Replies.AreFull || _output.UnflushedBytes > FlushBytes)
                {
                    await CatchUpAsync(isAll: false);
                    await FlushIfLongAsync();
                    Calls.Begin();
                }
            }

            if (_requests.Error is { } error)
            {
                Replies.Add(End(Reply.Error($"ERR Protocol error: {error}")));
            }

            Calls.Count();
            listener.Statistics.Add(Counter.BytesIn, received.Buffer.Length - rest.Length);
            _input.AdvanceTo(rest.Start, rest.End);
            isLast |= _isEnding || (isToKnowLeader && !Calls.HaveFoundLeader);
        }

        await CatchUpAsync(isAll: true);
        await SendAsync();
    }

    /// <summary>Writes what others have published, between two replies.</summary>
    public void WriteMessages() => Subscriber?.WriteTo(_output, Replies.IsResp3);

    /// <summary>Notes what a command is about to read, if the client keeps that.</summary>
    public void Track(Command command, Arguments request)
    {
        if (Tracker is { KeepsReads: true } tracker && !command.IsWrite)
        {
            foreach (var key in command.KeysOf(request))
            {
                listener.Tracking.Note(tracker, key);
            }
        }
    }

    /// <summary>The client keeps nothing any more.</summary>
    public void StopTracking()
    {
        if (Tracker is { } tracker)
        {
            listener.Tracking.Remove(tracker);
            Tracker = null;
        }
    }

    /// <summary>Unsubscribes it from everything, without a word.</summary>
    public void Unsubscribe()
    {
        if (Subscriber is { } subscriber)
        {
            listener.Channels.RemoveAll(subscriber);
            Subscriber = null;
        }
    }

    /// <summary>Waits until the client has all its replies, or does not read.</summary>
    public async ValueTask DisposeAsync()
    {
        _isOver = true;
        Unsubscribe();
        StopTracking();
        var end = transport.DisposeAsync().AsTask();
        await end.WaitAsync(UnreadPatience).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        transport.Abort();
        await end;
    }

    private ValueTask ExecuteAsync(Arguments request)
    {
        Login.Refresh();
        Calls.Newest = null; // Until the client can have it.
        if (Multi is { } multi && Command.Find(request[0].Span) is var queued && queued?.IsNeverQueued != true)
        {
            Replies.Add(multi.Enqueue(request, Login));
            Calls.Newest = queued;
            return ValueTask.CompletedTask;
        }

        var command = Calls.Newest = Command.Of(request, Login);
        return !IsListening || command.IsForSubscribers ? command.ExecuteAsync(this, request)
            : throw new CommandException(
                $"ERR Can't execute '{command.Name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
                + "context");
    }

    // Sends all that is ready, in one packet.
    private async ValueTask SendAsync()
    {
        await WriteReadyAsync();
        WriteMessages();
        Forgotten.Tell(this);
        await FlushAsync();
    }

    // On the loop's thread, which all clients wait for, only one short reply is written.
    private async ValueTask WriteReadyAsync()
    {
        while (Replies.AreReady)
        {
            await Replies.WriteOldestAsync();
            await FlushIfLongAsync();
            if (LoopThread.IsCurrent && (Replies.AreReady || Subscriber is not null || Forgotten.Any))
            {
                await FlushAsync();
                await Task.Yield();
            }
        }
    }

    // Takes nothing more from the client until it has all replies, or so many that there is room for others.
    private async ValueTask CatchUpAsync(bool isAll)
    {
        while (isAll ? Replies.AreOpen : Replies.AreFull)
        {
            if (!Replies.AreReady)
            {
                await FlushAsync();
                await Replies.Oldest;
                if (LoopThread.IsCurrent)
                {
                    await Task.Yield();
                }
            }

            await WriteReadyAsync();
        }
    }

    private ValueTask FlushIfLongAsync() =>
        _output.UnflushedBytes > FlushBytes ? FlushAsync() : ValueTask.CompletedTask;

    // Done when the client has read all but so much, which RedisListener says.
    private async ValueTask FlushAsync()
    {
        if (_output.UnflushedBytes == 0)
        {
            return;
        }

        listener.Statistics.Add(Counter.BytesOut, _output.UnflushedBytes);
        var flush = _output.FlushAsync();
        if ((flush.IsCompletedSuccessfully ? flush.Result : await flush.AsTask().WaitAsync(UnreadPatience)).IsCompleted)
        {
            throw new IOException("The client is gone.");
        }
    }
}
