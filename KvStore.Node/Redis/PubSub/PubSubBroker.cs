using System.Runtime.InteropServices;
using System.Threading.Channels;
using KvStore.Node.Peers;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Holds the subscriptions of this node's clients, and delivers to them the messages published on any node.
/// Thread-safe.
/// </summary>
internal sealed class PubSubBroker(PubSubRelay relay, TimeProvider time)
{
    /// <summary>StackExchange.Redis subscribes to it, and on a message asks the nodes for their roles.</summary>
    public const string StackExchangeChannel = "__Booksleeve_MasterChanged";

    private const int RequestIdBytes = 16;
    private const int MaxMessageFramingBytes = 96;
    private const int MinSharedBytes = 1 << 10; // A shorter message is charged to each of its subscribers.

    // Every message is matched against the patterns of all clients, so their worst cases together are limited.
    private const long MaxPatternOperations = MatchBudget.BaseOperations;

    // The messages of one transaction are delivered in one go, on a socket thread. This is about half a second.
    private const long MaxDeliverySteps = 500_000;

    // The first element of a pushed message, indexed by ChannelKind.
    private static readonly Reply[] MessageTypes = ["message", "pmessage", "smessage", ""];
    private static readonly TimeSpan CountTimeout = TimeSpan.FromSeconds(1);

    // Indexed by ChannelKind. The arrays are copied on write, so delivery needs no lock.
    private readonly ConcurrentDictionary<ByteString, Subscriber[]>[] _subscribers =
        [.. MessageTypes.Select(_ => new ConcurrentDictionary<ByteString, Subscriber[]>(KeyComparer.Instance))];

    // The PUBSUB NUMSUB requests that await responses from other nodes, by request ID.
    private readonly ConcurrentDictionary<Guid, ChannelWriter<ReadOnlyMemory<byte>>> _pendingCounts = [];

    private int _keyspaceSubscriptionCount;
    private int _patternSubscriptionCount;
    private int _monitorCount;
    private int _killedCount;
    private long _patternOperations; // The sum of GetMaxOperations over the distinct patterns.

    /// <summary>Receives each message of this node's clients, and its leader term. It must not block.</summary>
    public Action<Publication, long?>? OnPublished { get; set; }

    /// <summary>Whether any client of this node has subscribed to a keyspace channel or to a pattern.</summary>
    public bool MayHaveKeyspaceSubscribers => Volatile.Read(ref _keyspaceSubscriptionCount) > 0;

    /// <summary>Whether any client of this node is running <c>MONITOR</c>.</summary>
    public bool HasMonitors => Volatile.Read(ref _monitorCount) > 0;

    /// <summary>Whether a killed client has yet to unsubscribe. Only then does a count visit each subscriber.</summary>
    public bool HasKilledSubscribers => Volatile.Read(ref _killedCount) > 0;

    /// <summary>Returns the channels or patterns that have a subscriber on this node.</summary>
    public ICollection<ByteString> GetActiveNames(ChannelKind kind) =>
        [.. _subscribers[(int)kind].Where(pair => CountAlive(pair.Value) > 0).Select(pair => pair.Key)];

    /// <summary>Returns this node's subscribers of a channel.</summary>
    public IReadOnlyCollection<Subscriber> GetSubscribers(ReadOnlySpan<byte> channel) =>
        Find(ChannelKind.Plain, channel, out _);

    /// <summary>Throws if subscribing to the patterns would make matching a message too expensive.</summary>
    /// <exception cref="CommandException">The patterns of this node would exceed their limit.</exception>
    public void CheckPatternLimit(IEnumerable<ReadOnlyMemory<byte>> patterns)
    {
        var added = patterns
            .Where(pattern => Find(ChannelKind.Pattern, pattern.Span, out _).Length == 0)
            .Sum(pattern => GetMaxOperations(pattern.Span));
        if (added > 0)
        {
            var total = Volatile.Read(ref _patternOperations) + added;
            CommandException.ThrowIfOverLimit(
                "ERR too many patterns on this node", total, MaxPatternOperations, "comparisons per message");
        }
    }

    /// <summary>Adds a subscription, unless it exists.</summary>
    public void Subscribe(ChannelKind kind, ByteString name, Subscriber subscriber)
    {
        if (subscriber.SetSubscribed(kind, name, isSubscribed: true))
        {
            var current = _subscribers[(int)kind]
                .AddOrUpdate(name, [subscriber], (_, existing) => [.. existing, subscriber]);
            AdjustCounts(kind, name, 1, isOnlySubscriber: current.Length == 1);
        }
    }

    /// <summary>Removes a subscription, if it exists.</summary>
    public void Unsubscribe(ChannelKind kind, ByteString name, Subscriber subscriber)
    {
        if (!subscriber.SetSubscribed(kind, name, isSubscribed: false))
        {
            return;
        }

        var subscribers = _subscribers[(int)kind];
        var remaining = subscribers.AddOrUpdate(
            name,
            [],
            (_, existing) => existing.Length == 1 ? [] : Array.FindAll(existing, other => other != subscriber));
        AdjustCounts(kind, name, -1, isOnlySubscriber: remaining.Length == 0);

        // Atomically removes the name only if it has no subscribers left: every [] is the same array instance.
        subscribers.TryRemove(new(name, []));
    }

    /// <summary>Stops counting the subscriptions of a killed client, which removes them when it closes.</summary>
    public void OnKilled(Subscriber subscriber)
    {
        Interlocked.Increment(ref _killedCount);
        if (!subscriber.TryMarkKilled())
        {
            Interlocked.Decrement(ref _killedCount);
        }
    }

    /// <summary>Removes all subscriptions of a subscriber, which must not be used again.</summary>
    public void UnsubscribeAll(Subscriber subscriber)
    {
        foreach (var kind in Enum.GetValues<ChannelKind>())
        {
            foreach (var name in subscriber.GetNames(kind).ToList())
            {
                Unsubscribe(kind, name, subscriber);
            }
        }

        // A later kill finds the mark, and is not counted.
        if (!subscriber.TryMarkKilled())
        {
            Interlocked.Decrement(ref _killedCount);
        }
    }

    /// <summary>Publishes, on all nodes, the messages that a completed command has attached to its reply.</summary>
    /// <param name="leaderTerm">See <see cref="PubSubRelay.Send"/>.</param>
    /// <returns>The reply for the client, with every receiver count filled in.</returns>
    public Reply Publish(in Reply reply, long? leaderTerm = null)
    {
        var receiverCount = 0;
        if (reply.Publications is not null)
        {
            foreach (var publication in relay.WasDeposedAfter(leaderTerm) ? [] : reply.Publications)
            {
                OnPublished?.Invoke(publication, leaderTerm);
                receiverCount = Broadcast(publication, leaderTerm);
            }

            // In the reply to EXEC, the reply of each queued command carries its own publications.
            for (var i = 0; i < reply.Items?.Length; i++)
            {
                reply.Items[i] = Publish(reply.Items[i], leaderTerm);
            }
        }

        return reply.Kind == ReplyKind.ReceiverCount ? receiverCount : reply;
    }

    /// <summary>Delivers a message to the subscribers on all nodes.</summary>
    /// <returns>The number of receivers on this node.</returns>
    public int Broadcast(Publication publication, long? leaderTerm = null)
    {
        relay.Send(publication, leaderTerm);
        return DeliverLocally(publication);
    }

    /// <summary>Returns what <see cref="DeliverLocally"/> would return now, without delivering anything.</summary>
    /// <param name="txn">The transaction that will publish the message. It is charged for the delivery too.</param>
    /// <exception cref="ExecutionAbortedException">Its messages together would take too long to deliver.</exception>
    public int CountReceivers(Publication publication, Transaction txn)
    {
        var channel = publication.Channel;
        if (publication.Kind == PublicationKind.Sharded)
        {
            return CountAlive(Find(ChannelKind.Sharded, channel.Span, out _));
        }

        var budget = CreateMessageBudget();
        var count = CountAlive(Find(ChannelKind.Plain, channel.Span, out _)) + _subscribers[(int)ChannelKind.Pattern]
            .Sum(pattern => Match(pattern.Key.Span, channel.Span, budget) == true ? CountAlive(pattern.Value) : 0);
        txn.Budget.Steps += budget.SpentSteps;
        txn.Budget.DeliverySteps += budget.SpentSteps;
        return txn.Budget.DeliverySteps <= MaxDeliverySteps
            ? count
            : throw new ExecutionAbortedException(
                "ERR Matching the messages against the subscribed patterns takes too long. Nothing was changed. "
                + "Publish fewer messages in one script or transaction.");
    }

    /// <summary>Delivers a message to the subscribers on this node only.</summary>
    /// <returns>The number of receivers.</returns>
    public int DeliverLocally(Publication publication)
    {
        var channel = publication.Channel;
        var kind = publication.Kind == PublicationKind.Sharded ? ChannelKind.Sharded : ChannelKind.Plain;
        var subscribers = Find(kind, channel.Span, out var name);
        var receiverCount = Deliver(kind, name, subscribers, channel, publication.Body);
        if (kind == ChannelKind.Sharded || Volatile.Read(ref _patternSubscriptionCount) == 0)
        {
            return receiverCount;
        }

        var budget = CreateMessageBudget();
        foreach (var (pattern, patternSubscribers) in _subscribers[(int)ChannelKind.Pattern])
        {
            var isMatch = Match(pattern.Span, channel.Span, budget);
            if (isMatch == true)
            {
                receiverCount += Deliver(
                    ChannelKind.Pattern, pattern, patternSubscribers, pattern.Memory, channel, publication.Body);
            }
            else if (isMatch is null)
            {
                // As in Redis, a closed connection is how a subscriber learns that it may have missed a message.
                Array.ForEach(patternSubscribers, static subscriber => subscriber.Disconnect?.Invoke());
            }
        }

        return receiverCount;
    }

    /// <summary>Delivers a message of the node's own to the subscribers on this node only.</summary>
    public void Announce(string channel, string message) => DeliverLocally(
        new Publication(PublicationKind.Plain, Encoding.UTF8.GetBytes(channel), Encoding.UTF8.GetBytes(message)));

    /// <summary>Sends serialized lines to the clients of this node that monitor a channel.</summary>
    public void FeedMonitors(ByteString channel, ReadOnlyMemory<byte> lines)
    {
        foreach (var subscriber in Find(ChannelKind.Monitor, channel.Span, out var name))
        {
            subscriber.Enqueue(ChannelKind.Monitor, name, lines);
        }
    }

    /// <summary>Handles the messages that other nodes relay to this one, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        await foreach (var publication in relay.ReadAllAsync(stopping))
        {
            switch (publication.Kind)
            {
                case PublicationKind.CountRequest:
                    HandleCountRequest(publication);
                    break;
                case PublicationKind.CountResponse:
                    // Responses are broadcast, so an unknown ID is that of another node's request or of a past one.
                    var id = publication.Channel.Span is { Length: RequestIdBytes } bytes ? new Guid(bytes) : default;
                    _pendingCounts.GetValueOrDefault(id)?.TryWrite(publication.Body);
                    break;
                default:
                    DeliverLocally(publication);
                    break;
            }
        }
    }

    /// <summary>Counts the subscribers of each requested channel on all nodes that respond in time.</summary>
    /// <param name="request">A <c>PUBSUB NUMSUB</c> or <c>PUBSUB SHARDNUMSUB</c> request.</param>
    public async Task<long[]> CountSubscribersAsync(Arguments request)
    {
        var counts = CountLocalSubscribers(request);
        var requestId = Guid.NewGuid();
        var responses = Channel.CreateUnbounded<ReadOnlyMemory<byte>>();
        using var timeout = new CancellationTokenSource(CountTimeout, time);
        _pendingCounts[requestId] = responses.Writer;
        try
        {
            relay.Send(new Publication(PublicationKind.CountRequest, requestId.ToByteArray(), request.Raw));
            for (var remaining = relay.ReachablePeerCount; remaining > 0; remaining--)
            {
                var response = await responses.Reader.ReadAsync(timeout.Token);
                for (var i = 0; i < Math.Min(counts.Length, response.Length / sizeof(long)); i++)
                {
                    counts[i] += MemoryMarshal.Cast<byte, long>(response.Span)[i];
                }
            }
        }
        catch (OperationCanceledException)
        {
            // A node that does not respond is not delivering messages either, so its subscribers do not count.
        }
        finally
        {
            _pendingCounts.TryRemove(requestId, out _);
        }

        return counts;
    }

    /// <summary>Waits until the nodes that respond in time have delivered what was published here so far.</summary>
    public Task FlushToPeersAsync()
    {
        // A node handles a count request after the messages that precede it.
        var input = new ReadOnlySequence<byte>("*2\r\n$6\r\nPUBSUB\r\n$6\r\nNUMSUB\r\n"u8.ToArray());
        _ = new RequestReader().TryRead(ref input, out var request);
        return CountSubscribersAsync(request);
    }

    private static long GetMaxOperations(ReadOnlySpan<byte> pattern) =>
        Glob.GetMaxOperations(pattern, MatchBudget.LongNameBytes);

    // Only a channel of several kilobytes can exhaust this. The margin is also for concurrent subscriptions, which can
    // exceed the limit together.
    private static MatchBudget CreateMessageBudget() => new(4 * MaxPatternOperations);

    // Returns null if it takes too long to find out. Each pattern still has its own share after others have exhausted
    // the message's budget, which is enough for any channel unless the pattern has to search it.
    private static bool? Match(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> channel, MatchBudget budget)
    {
        var isMatch = Glob.IsMatch(pattern, channel, budget);
        if (budget.IsExhausted)
        {
            budget = new MatchBudget(GetMaxOperations(pattern));
            isMatch = Glob.IsMatch(pattern, channel, budget);
        }

        return budget.IsExhausted ? null : isMatch;
    }

    // The message is serialized once and shared by all subscribers.
    private int Deliver(
        ChannelKind kind, ByteString name, Subscriber[] subscribers, params ReadOnlySpan<ReadOnlyMemory<byte>> elements)
    {
        // One client can have thousands of matching patterns. Once their copies have evicted it, no more are made.
        if (Array.TrueForAll(subscribers, static subscriber => subscriber.IsEvicted))
        {
            return CountAlive(subscribers);
        }

        var items = new Reply[1 + elements.Length];
        items[0] = MessageTypes[(int)kind];
        var maxBytes = MaxMessageFramingBytes;
        for (var i = 0; i < elements.Length; i++)
        {
            items[1 + i] = elements[i];
            maxBytes += elements[i].Length;
        }

        var message = new ArrayBufferWriter<byte>(maxBytes);
        Reply.Push(items).WriteTo(message, isResp3: true);
        var bytes = MemoryMarshal.AsMemory(message.WrittenMemory);
        if (subscribers.Length > 1 && bytes.Length >= MinSharedBytes)
        {
            bytes = new SharedBuffer(bytes).Memory;
        }

        foreach (var subscriber in subscribers)
        {
            subscriber.Enqueue(kind, name, bytes);
        }

        return CountAlive(subscribers);
    }

    private int CountAlive(Subscriber[] subscribers) =>
        HasKilledSubscribers ? subscribers.Count(static subscriber => !subscriber.IsKilled) : subscribers.Length;

    private void AdjustCounts(ChannelKind kind, ByteString name, int delta, bool isOnlySubscriber)
    {
        relay.AdjustSubscriptionCount(delta);
        if (kind == ChannelKind.Monitor)
        {
            Interlocked.Add(ref _monitorCount, delta);
            return;
        }

        if (kind == ChannelKind.Pattern)
        {
            Interlocked.Add(ref _patternSubscriptionCount, delta);
            Interlocked.Add(ref _patternOperations, isOnlySubscriber ? delta * GetMaxOperations(name.Span) : 0);
        }

        if (kind == ChannelKind.Pattern || KeyspaceNotifications.IsKeyspaceChannel(name.Span))
        {
            Interlocked.Add(ref _keyspaceSubscriptionCount, delta);
        }
    }

    // In a count request and its response, the channel field holds the request ID.
    private void HandleCountRequest(Publication countRequest)
    {
        var input = new ReadOnlySequence<byte>(countRequest.Body);
        if (!new RequestReader().TryRead(ref input, out var request) || request.Count < 2)
        {
            return; // An exception would end the delivery of all messages from other nodes.
        }

        var counts = MemoryMarshal.AsBytes<long>(CountLocalSubscribers(request)).ToArray();
        relay.Send(countRequest with { Kind = PublicationKind.CountResponse, Body = counts });
    }

    private long[] CountLocalSubscribers(Arguments request)
    {
        var kind = request.Is(1, "NUMSUB"u8) ? ChannelKind.Plain : ChannelKind.Sharded;
        return [.. request.Rest.Skip(1).Select(name => (long)CountAlive(Find(kind, name.Span, out _)))];
    }

    // Also returns the stored name, which saves the caller from allocating one. It is null if there are no subscribers.
    private Subscriber[] Find(ChannelKind kind, ReadOnlySpan<byte> name, out ByteString storedName)
    {
        var lookup = _subscribers[(int)kind].GetAlternateLookup<ReadOnlySpan<byte>>();
        return lookup.TryGetValue(name, out storedName!, out var subscribers) ? subscribers : [];
    }
}
