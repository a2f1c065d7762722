using System.Runtime.CompilerServices;
using System.Threading.Channels;
using KvStore.Client;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Sharding;

/// <summary>Passes what this node's clients <c>PUBLISH</c> on to the primary endpoints of the other shards.</summary>
/// <remarks>
/// Each shard has one request in flight, with the messages that have gathered since the last, so they stay in order.
/// As between the nodes of one shard, delivery is at most once: a failed request is not repeated, and a shard that is
/// too far behind loses messages. No publisher ever waits.
/// </remarks>
internal sealed class MessageForwarder(ShardRouter router, ShardClient client, NodeStatus node) : BackgroundService
{
    private const int MaxQueuedBytes = 32 << 20;

    private readonly ConcurrentDictionary<string, Outbox> _outboxes = [];
    private readonly ConcurrentDictionary<string, StrongBox<long>> _latestTerms = []; // By the sender's cluster ID.
    private readonly Channel<Outbox> _added = Channel.CreateUnbounded<Outbox>();

    /// <summary>How many messages may have missed a shard, counted once for each. Thread-safe.</summary>
    public long DroppedCount => _outboxes.Values.Sum(outbox => outbox.DroppedCount);

    /// <summary>Decodes the body of a request from another shard. The messages refer to its memory.</summary>
    /// <returns>Null if it is malformed.</returns>
    public static List<Publication>? Decode(ReadOnlyMemory<byte> body)
    {
        var messages = new List<Publication>();
        while (!body.IsEmpty)
        {
            if (!TryRead(ref body, out var channel) || !TryRead(ref body, out var message))
            {
                return null;
            }

            messages.Add(new Publication(PublicationKind.Plain, channel, message));
        }

        return messages;
    }

    /// <summary>Queues a message for all other shards, unless it is for a shard channel. Thread-safe.</summary>
    /// <param name="leaderTerm">See <see cref="Peers.PubSubRelay.Send"/>.</param>
    public void Forward(Publication publication, long? leaderTerm)
    {
        foreach (var shard in publication.Kind == PublicationKind.Plain ? router.Addresses : [])
        {
            if (shard.Name != router.Options.Name)
            {
                GetOutbox(shard.Name).Add(publication, leaderTerm);
            }
        }
    }

    /// <summary>Delivers another shard's messages, unless their leader is known to be deposed. Thread-safe.</summary>
    /// <param name="leaderTerm">Null for the messages of other clients than those of the primary endpoint.</param>
    /// <param name="isUnplanned">Whether that term began without a transfer, which deposed the earlier leaders.</param>
    public bool TryDeliver(string? clusterId, long? leaderTerm, bool isUnplanned, Action deliver)
    {
        if (clusterId is null || leaderTerm is not { } term)
        {
            deliver();
            return true;
        }

        var latest = _latestTerms.GetOrAdd(clusterId, static _ => new StrongBox<long>());
        lock (latest)
        {
            if (term < latest.Value)
            {
                return false;
            }

            if (isUnplanned)
            {
                latest.Value = term;
            }

            deliver();
            return true;
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var senders = new List<Task>();
        try
        {
            await foreach (var outbox in _added.Reader.ReadAllAsync(stoppingToken))
            {
                senders.Add(SendAllAsync(outbox, stoppingToken));
            }
        }
        finally
        {
            await Task.WhenAll(senders);
        }
    }

    private static bool TryRead(ref ReadOnlyMemory<byte> body, out ReadOnlyMemory<byte> bytes)
    {
        var isValid = BinaryPrimitives.TryReadInt32BigEndian(body.Span, out var length)
            && length >= 0
            && length <= body.Length - sizeof(int);
        bytes = isValid ? body.Slice(sizeof(int), length) : default;
        body = isValid ? body[(sizeof(int) + length)..] : default;
        return isValid;
    }

    private static void Write(ArrayBufferWriter<byte> body, ReadOnlySpan<byte> bytes)
    {
        BinaryPrimitives.WriteInt32BigEndian(body.GetSpan(sizeof(int)), bytes.Length);
        body.Advance(sizeof(int));
        body.Write(bytes);
    }

    private Outbox GetOutbox(string shard)
    {
        if (!_outboxes.ContainsKey(shard) && _outboxes.TryAdd(shard, new Outbox(shard)))
        {
            _added.Writer.TryWrite(_outboxes[shard]);
        }

        return _outboxes[shard];
    }

    private async Task SendAllAsync(Outbox outbox, CancellationToken stoppingToken)
    {
        while (await outbox.WaitAsync(stoppingToken))
        {
            var (body, count, leaderTerm) = outbox.DequeueBatch();
            if (!router.IsMember(outbox.Shard))
            {
                continue;
            }

            if (router is not { Membership: ShardMembership.Member, Problem: null, Map: { } map }
                || router.Locate(outbox.Shard, out var address) is not null)
            {
                outbox.OnDropped(count);
                continue;
            }

            try
            {
                var status = node.Current;
                var isUnplanned = status.Term == leaderTerm && status.LeaderChange?.IsUnplanned() == true;
                await client.PublishAsync(
                    address!.PeerUrl, map.Id, map.Self, map.ClusterId, leaderTerm, isUnplanned, body, stoppingToken);
            }
            catch (NodeException)
            {
                outbox.OnDropped(count); // They may have been delivered. ShardMonitor logs why a shard does not answer.
            }
        }
    }

    private sealed class Outbox(string shard)
    {
        private readonly Channel<(Publication Message, long? LeaderTerm)> _queue =
            Channel.CreateUnbounded<(Publication, long?)>(new() { SingleReader = true });

        private long _queuedBytes;
        private long _droppedCount;

        public string Shard => shard;

        public long DroppedCount => Interlocked.Read(ref _droppedCount);

        public void OnDropped(int count) => Interlocked.Add(ref _droppedCount, count);

        public void Add(Publication publication, long? leaderTerm)
        {
            var bytes = publication.SizeInBytes;
            if (Interlocked.Add(ref _queuedBytes, bytes) > MaxQueuedBytes
                || !_queue.Writer.TryWrite((publication, leaderTerm)))
            {
                Interlocked.Add(ref _queuedBytes, -bytes);
                OnDropped(1);
            }
        }

        public ValueTask<bool> WaitAsync(CancellationToken cancellationToken) =>
            _queue.Reader.WaitToReadAsync(cancellationToken);

        public (ReadOnlyMemory<byte> Body, int Count, long? LeaderTerm) DequeueBatch()
        {
            var count = 0;
            long? leaderTerm = null;
            var body = new ArrayBufferWriter<byte>();
            while (_queue.Reader.TryPeek(out var queued)
                && queued is var (next, term)
                && (count == 0 || body.WrittenCount + next.SizeInBytes <= RequestSlots.MaxPublishBytes)
                && (leaderTerm is null || term is null || term == leaderTerm))
            {
                leaderTerm ??= term;
                _queue.Reader.TryRead(out _);
                Interlocked.Add(ref _queuedBytes, -next.SizeInBytes);
                Write(body, next.Channel.Span);
                Write(body, next.Body.Span);
                count++;
            }

            return (body.WrittenMemory, count, leaderTerm);
        }
    }
}
