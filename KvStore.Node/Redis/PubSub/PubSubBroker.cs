using System.Runtime.InteropServices;
using System.Threading.Channels;
using KvStore.Node.Peers;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.PubSub;

/// <summary>What a client can subscribe to. Each kind has names of its own.</summary>
internal enum ChannelKind
{
    Plain,
    Pattern,
    Sharded,

    /// <summary>What clients do, for <c>MONITOR</c>. It has one name, which is empty.</summary>
    Monitor,
}

/// <summary>Who of this node's clients has subscribed to what. They hear what is published on any node.</summary>
internal sealed class PubSubBroker(PubSubRelay broadcast)
{
    private static readonly string[] Words = ["message", "pmessage", "smessage", ""];
    private static readonly TimeSpan AnswerPatience = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<ByteString, Subscriber[]>[] _subscribers =
        [.. Words.Select(_ => new ConcurrentDictionary<ByteString, Subscriber[]>(KeyComparer.Instance))];

    private readonly ConcurrentDictionary<Guid, ChannelWriter<ReadOnlyMemory<byte>>> _questions = [];

    private int _keyListeners;
    private int _monitors;

    /// <summary>Whether anybody has subscribed to <see cref="KeyspaceNotifications"/>; any thread.</summary>
    public bool HaveKeyListeners => Volatile.Read(ref _keyListeners) > 0;

    /// <summary>Whether anybody wants to see what clients do; any thread.</summary>
    public bool HaveMonitors => Volatile.Read(ref _monitors) > 0;

    /// <summary>The channels or patterns that somebody has subscribed to.</summary>
    public ICollection<ByteString> NamesOf(ChannelKind kind) => _subscribers[(int)kind].Keys;

    public void Add(ChannelKind kind, ByteString name, Subscriber subscriber)
    {
        if (subscriber.Add(kind, name))
        {
            _subscribers[(int)kind].AddOrUpdate(name, [subscriber], (_, others) => [.. others, subscriber]);
            Interlocked.Add(ref _keyListeners, KeyspaceNotifications.AreMeant(name.Span) ? 1 : 0);
            Interlocked.Add(ref _monitors, kind == ChannelKind.Monitor ? 1 : 0);
        }
    }

    public void Remove(ChannelKind kind, ByteString name, Subscriber? subscriber)
    {
        if (subscriber?.Remove(kind, name) == true)
        {
            Interlocked.Add(ref _keyListeners, KeyspaceNotifications.AreMeant(name.Span) ? -1 : 0);
            Interlocked.Add(ref _monitors, kind == ChannelKind.Monitor ? -1 : 0);
            var all = _subscribers[(int)kind];
            all.AddOrUpdate(
                name, [], (_, before) => before.Length == 1 ? [] : Array.FindAll(before, other => other != subscriber));
            all.TryRemove(new(name, [])); // If there is nobody left: all empty arrays are the same one.
        }
    }

    public void RemoveAll(Subscriber subscriber)
    {
        foreach (var kind in Enum.GetValues<ChannelKind>())
        {
            subscriber.NamesOf(kind).ToList().ForEach(name => Remove(kind, name, subscriber));
        }
    }

    /// <summary>Tells the subscribers on all nodes what a command wants them to be told, now that it is done.</summary>
    /// <returns>The reply for its client.</returns>
    public Reply Publish(in Reply reply)
    {
        var hearers = 0;
        foreach (var publication in reply.Publications ?? [])
        {
            broadcast.Send(publication);
            hearers = Hand(publication);
        }

        for (var i = 0; reply.Publications is not null && i < reply.Items?.Length; i++)
        {
            reply.Items[i] = Publish(reply.Items[i]); // Of a transaction.
        }

        return reply.Kind == ReplyKind.ReceiverCount ? hearers : reply;
    }

    /// <summary>Hands on what is published on the other nodes, until this one stops.</summary>
    public async Task HearAsync(CancellationToken cancellationToken)
    {
        await foreach (var publication in broadcast.ReadAllAsync(cancellationToken))
        {
            switch (publication.Kind)
            {
                case PublicationKind.CountRequest:
                    Answer(publication);
                    break;
                case PublicationKind.CountResponse
                    when _questions.TryGetValue(new Guid(publication.Channel.Span), out var answers):
                    answers.TryWrite(publication.Body);
                    break;
                case PublicationKind.CountResponse:
                    break; // To somebody else, or too late.
                default:
                    Hand(publication);
                    break;
            }
        }
    }

    /// <summary>Counts the subscribers of channels on all nodes, except those that do not answer in time.</summary>
    /// <param name="request"><c>PUBSUB NUMSUB</c> or <c>SHARDNUMSUB</c>.</param>
    public async Task<long[]> CountAsync(Arguments request)
    {
        var counts = Count(request);
        var question = Guid.NewGuid();
        var answers = Channel.CreateUnbounded<ReadOnlyMemory<byte>>();
        using var patience = new CancellationTokenSource(AnswerPatience);
        _questions[question] = answers.Writer;
        try
        {
            broadcast.Send(new Publication(PublicationKind.CountRequest, question.ToByteArray(), request.Raw));
            for (var left = broadcast.ReachablePeerCount; left > 0; left--)
            {
                var answer = await answers.Reader.ReadAsync(patience.Token);
                for (var i = 0; i < counts.Length; i++)
                {
                    counts[i] += MemoryMarshal.Cast<byte, long>(answer.Span)[i];
                }
            }
        }
        catch (OperationCanceledException)
        {
            // Who does not answer brings its clients no messages either.
        }
        finally
        {
            _questions.TryRemove(question, out _);
        }

        return counts;
    }

    private void Answer(Publication question)
    {
        var text = new ReadOnlySequence<byte>(question.Body);
        _ = new RequestReader().TryRead(ref text, out var request);
        var counts = MemoryMarshal.AsBytes<long>(Count(request)).ToArray();
        broadcast.Send(question with { Kind = PublicationKind.CountResponse, Body = counts });
    }

    // Those of this node.
    private long[] Count(Arguments request)
    {
        var kind = request.Is(1, "NUMSUB"u8) ? ChannelKind.Plain : ChannelKind.Sharded;
        return [.. request.Rest.Skip(1).Select(name => (long)Find(kind, name.Span, out _).Length)];
    }

    /// <summary>Hands a message to the subscribers on this node.</summary>
    /// <returns>How many there are.</returns>
    public int Hand(Publication publication)
    {
        var channel = publication.Channel;
        var text = publication.Body;
        var kind = publication.Kind == PublicationKind.Sharded ? ChannelKind.Sharded : ChannelKind.Plain;
        var subscribers = Find(kind, channel.Span, out var name);
        var count = Hand(kind, name, subscribers, channel, text);
        if (kind == ChannelKind.Plain)
        {
            foreach (var (pattern, matching) in _subscribers[(int)ChannelKind.Pattern])
            {
                count += Glob.IsMatch(pattern.Span, channel.Span)
                    && (KeyspaceNotifications.AreMeant(pattern.Span) || !KeyspaceNotifications.AreMeant(channel.Span))
                    ? Hand(ChannelKind.Pattern, pattern, matching, pattern.Memory, channel, text)
                    : 0;
            }
        }

        return count;
    }

    /// <summary>Shows a line to those who want to see what clients do.</summary>
    public void Show(string line)
    {
        var message = Encoding.UTF8.GetBytes($"+{line}\r\n");
        foreach (var subscriber in Find(ChannelKind.Monitor, [], out var name))
        {
            subscriber.Hand(ChannelKind.Monitor, name, message);
        }
    }

    /// <summary>Those who have subscribed to a channel on this node.</summary>
    public IReadOnlyCollection<Subscriber> SubscribersOf(ReadOnlySpan<byte> channel) =>
        Find(ChannelKind.Plain, channel, out _);

    // The message is put into words once, for all of them.
    private static int Hand(
        ChannelKind kind, ByteString name, Subscriber[] subscribers, params ReadOnlySpan<ReadOnlyMemory<byte>> parts)
    {
        if (subscribers.Length > 0)
        {
            var message = new ArrayBufferWriter<byte>();
            Reply.Push([Words[(int)kind], .. parts]).WriteTo(message, isResp3: true);
            foreach (var subscriber in subscribers)
            {
                subscriber.Hand(kind, name, message.WrittenMemory);
            }
        }

        return subscribers.Length;
    }

    private Subscriber[] Find(ChannelKind kind, ReadOnlySpan<byte> name, out ByteString found) =>
        _subscribers[(int)kind].GetAlternateLookup<ReadOnlySpan<byte>>()
                .TryGetValue(name, out found!, out var subscribers)
            ? subscribers
            : [];
}
