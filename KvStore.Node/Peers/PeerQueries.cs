using System.Text.Json;
using System.Threading.Channels;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Peers;

/// <summary>
/// Lets a node ask the other members for what only they have, such as their slow logs, and tell them of its own.
/// Thread-safe.
/// </summary>
/// <remarks>
/// The messages travel like those of pub/sub, so they cannot hold up replication, and are dropped when a buffer is
/// full. A peer handles the questions and notices of one node in the order in which they were sent.
/// </remarks>
internal sealed partial class PeerQueries(
    NodeOptions options,
    ReplicationLoop loop,
    PeerDirectory peers,
    PubSubRelay relay,
    TimeProvider time,
    ILogger<PeerQueries> logger) : BackgroundService
{
    private const int MaxIncomingMessages = 100_000;

    private static readonly TimeSpan LivenessInterval = TimeSpan.FromMilliseconds(100);

    private readonly ConcurrentDictionary<string, Func<ReadOnlyMemory<byte>, Task<byte[]>>> _handlers = [];
    private readonly ConcurrentDictionary<string, Delegate> _ownHandlers = []; // The same, without JSON.
    private readonly ConcurrentDictionary<(Guid Id, string PeerId), TaskCompletionSource<byte[]>> _awaited = [];

    private readonly Channel<(RemoteNode Sender, Publication Message)> _incoming =
        Channel.CreateBounded<(RemoteNode, Publication)>(MaxIncomingMessages);

    private readonly PublicationBatcher _outgoing = new(
        batcher => loop.Post(_ => Broadcast(peers, batcher.Dequeue().Frames)), time);

    /// <summary>Whether a member was last seen with a release that answers no questions.</summary>
    public bool HasOlderPeer => peers.Members.Any(peer => peer.Format is > 0 and < FormatVersions.PeerQueries);

    /// <summary>Runs the code that sends and receives a notice with such a content, so that it is compiled.</summary>
    public static void WarmUp<TContent>(TContent content)
    {
        var message = CreateMessage(new Header(Name: "", Id: null), Encode(content));
        _ = (Decode<Header>(message.Channel), Decode<TContent>(message.Body));
    }

    /// <summary>Sets how this node answers a question. The function must not block.</summary>
    public void Handle<TRequest, TAnswer>(PeerQuery<TRequest, TAnswer> query, Func<TRequest, Task<TAnswer>> answer)
    {
        _ownHandlers[query.Name] = answer;
        _handlers[query.Name] = async body => Encode(await answer(Decode<TRequest>(body)));
    }

    /// <inheritdoc cref="Handle{TRequest, TAnswer}(PeerQuery{TRequest, TAnswer}, Func{TRequest, Task{TAnswer}})"/>
    public void Handle<TRequest, TAnswer>(PeerQuery<TRequest, TAnswer> query, Func<TRequest, TAnswer> answer) =>
        Handle(query, (TRequest request) => Task.FromResult(answer(request)));

    /// <summary>Sets what this node does with a notice. The action must not block.</summary>
    public void Handle<TContent>(PeerNotice<TContent> notice, Action<TContent> action) =>
        _handlers[notice.Name] = body =>
        {
            action(Decode<TContent>(body));
            return Task.FromResult<byte[]>([]);
        };

    /// <summary>Sends a notice to the other members.</summary>
    public void Tell<TContent>(PeerNotice<TContent> notice, TContent content) =>
        _outgoing.Add(CreateMessage(new Header(notice.Name, Id: null), Encode(content)));

    /// <summary>Asks only this node.</summary>
    public Task<TAnswer> AskSelfAsync<TRequest, TAnswer>(PeerQuery<TRequest, TAnswer> query, TRequest request) =>
        ((Func<TRequest, Task<TAnswer>>)_ownHandlers[query.Name])(request);

    /// <summary>Asks this node and all other members that are up.</summary>
    public async Task<PeerAnswers<TAnswer>> AskAllAsync<TRequest, TAnswer>(
        PeerQuery<TRequest, TAnswer> query, TRequest request)
    {
        var others = AskOthersAsync(query, request);
        var own = await AskSelfAsync(query, request);
        var answers = await others;
        answers.Values.Add(own);
        return answers;
    }

    /// <summary>Asks the other members that are up. One that goes down meanwhile is left out.</summary>
    public async Task<PeerAnswers<TAnswer>> AskOthersAsync<TRequest, TAnswer>(
        PeerQuery<TRequest, TAnswer> query, TRequest request)
    {
        var id = Guid.NewGuid();
        var asked = peers.Members.Where(IsUp).ToDictionary(peer => peer, peer =>
            (_awaited[(id, peer.Id)] = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task);
        relay.AdjustSubscriptionCount(1); // A node without subscribers skips large messages.
        try
        {
            _outgoing.Add(CreateMessage(new Header(query.Name, id), Encode(request)));
            var startedAt = time.GetTimestamp();
            Task all = Task.WhenAll(asked.Values);
            while (FindMissing() is [_, ..] && time.GetElapsedTime(startedAt) < query.Timeout)
            {
                await all.WaitAsync(LivenessInterval, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            var missingIds = FindMissing();
            var bodies = await Task.WhenAll(asked.Values.Where(answer => answer.IsCompleted));
            var values = bodies.Where(body => body.Length > 0).Select(body => Decode<TAnswer>(body));
            return new PeerAnswers<TAnswer>([.. values], missingIds);
        }
        finally
        {
            relay.AdjustSubscriptionCount(-1);
            foreach (var peer in asked.Keys)
            {
                _awaited.TryRemove((id, peer.Id), out _);
            }
        }

        List<string> FindMissing() =>
            [.. asked.Where(pair => !pair.Value.IsCompleted && IsUp(pair.Key)).Select(pair => pair.Key.Id)];
    }

    /// <summary>Queues a peer's message, so that the thread that reads Raft messages does not handle it.</summary>
    public void Receive(RemoteNode sender, Publication message)
    {
        if (sender.IsMember)
        {
            _incoming.Writer.TryWrite((sender, message));
        }
    }

    public override void Dispose()
    {
        base.Dispose();
        _outgoing.Dispose();
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var handling = new List<Task>();
        try
        {
            await foreach (var (sender, message) in _incoming.Reader.ReadAllAsync(stoppingToken))
            {
                handling.RemoveAll(task => task.IsCompleted);
                handling.Add(HandleAsync(sender, message));
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(handling);
        }
    }

    private static byte[] Encode<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value);

    private static T Decode<T>(ReadOnlyMemory<byte> json) => JsonSerializer.Deserialize<T>(json.Span)!;

    private static Publication CreateMessage(Header header, byte[] body) =>
        new(PublicationKind.Query, Encode(header), body);

    private static void Broadcast(PeerDirectory peers, ReadOnlyMemory<byte> frames)
    {
        foreach (var peer in peers.Members.Where(peer => peer.Format >= FormatVersions.PeerQueries))
        {
            peer.Connection?.Publish(frames);
        }
    }

    [LoggerMessage(4804, LogLevel.Error, "Failed to handle a question from {PeerId}")]
    private static partial void LogFailed(ILogger logger, string peerId, Exception exception);

    private bool IsUp(RemoteNode peer) =>
        peer.Format >= FormatVersions.PeerQueries && peer.Connection?.Silence < options.Timeouts.Inactivity;

    private async Task HandleAsync(RemoteNode sender, Publication message)
    {
        try
        {
            var header = Decode<Header>(message.Channel);
            if (header is { Name: null, Id: { } answeredId })
            {
                _awaited.GetValueOrDefault((answeredId, sender.Id))?.TrySetResult(message.Body.ToArray());
                return;
            }

            // A node that does not know the question has nothing to add.
            var answer = _handlers.GetValueOrDefault(header.Name!) is { } handler ? await handler(message.Body) : [];
            if (header.Id is not null)
            {
                var frame = new ArrayBufferWriter<byte>();
                MessageCodec.Write(new PublicationMessage(CreateMessage(header with { Name = null }, answer)), frame);
                loop.Post(_ => sender.Connection?.Publish(frame.WrittenMemory));
            }
        }
        catch (Exception e)
        {
            LogFailed(logger, sender.Id, e); // It must not end the handling of all other messages.
        }
    }

    /// <param name="Name">Null in an answer.</param>
    /// <param name="Id">Null in a notice.</param>
    private sealed record Header(string? Name, Guid? Id);
}
