using System.Runtime.CompilerServices;
using System.Threading.Channels;
using KvStore.Client;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Sharding;

/// <summary>Passes what this node's clients <c>PUBLISH</c> on to the primary endpoints of the other shards.</summary>
/// <remarks>
/// Each shard has one request in flight, with the messages that have gathered since the last, so they stay in order.
/// As between the nodes of one shard, delivery is at most once: a failed request is not repeated, and a shard that is
/// too far behind loses messages. No publisher ever waits.
/// <para>
/// A publisher's messages also stay in order when it moves to the next leader. After a transfer, that leader sends
/// nothing until its predecessors have sent theirs. Its first request then makes the other shard refuse all earlier
/// terms, which stops a predecessor that has failed or is too slow.
/// </para>
/// </remarks>
internal sealed class MessageForwarder(
    ShardRouter router, ShardClient client, NodeStatus node, PeerQueries peers, TimeProvider time) : BackgroundService
{
    private const int MaxQueuedBytes = 32 << 20;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    // The answer comes when the node has sent the backlog.
    private static readonly PeerQuery<Backlog, bool> DrainQuery =
        new("forwarder-drain") { Timeout = TimeSpan.FromSeconds(30) };

    private readonly ConcurrentDictionary<string, Outbox> _outboxes = [];
    private readonly ConcurrentDictionary<string, StrongBox<long>> _latestTerms = []; // By the sender's cluster ID.
    private readonly Channel<Outbox> _added = Channel.CreateUnbounded<Outbox>();

    /// <summary>How many messages may have missed a shard, counted once for each. Thread-safe.</summary>
    public long DroppedCount => _outboxes.Values.Sum(outbox => outbox.DroppedCount);

    /// <summary>Returns whether a client of a term before the given one may still publish on this node.</summary>
    public Func<long, bool> HasPublishersBefore { private get; set; } = static _ => false;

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

    /// <summary>Waits until the messages of the primary endpoint's clients have been sent, or for a timeout.</summary>
    public Task DrainAsync(TimeSpan timeout) =>
        WaitWhileAsync(() => _outboxes.Values.Any(outbox => outbox.HasMessagesBefore(long.MaxValue)), timeout, default);

    /// <summary>Delivers another shard's messages, unless their leader is known to be deposed. Thread-safe.</summary>
    /// <param name="leaderTerm">Null for the messages of other clients than those of the primary endpoint.</param>
    /// <param name="endsEarlierTerms">Whether to refuse the messages of earlier leaders from now on.</param>
    public bool TryDeliver(string? clusterId, long? leaderTerm, bool endsEarlierTerms, Action deliver)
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

            if (endsEarlierTerms)
            {
                latest.Value = term;
            }

            deliver();
            return true;
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        peers.Handle(DrainQuery, backlog => WaitWhileAsync(() => Has(backlog), DrainQuery.Timeout, stoppingToken));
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

    private bool Has(Backlog backlog) => HasPublishersBefore(backlog.BeforeTerm)
        || _outboxes.GetValueOrDefault(backlog.Shard)?.HasMessagesBefore(backlog.BeforeTerm) == true;

    // Returns whether the condition has ended.
    private async Task<bool> WaitWhileAsync(Func<bool> condition, TimeSpan timeout, CancellationToken stopping)
    {
        var startedAt = time.GetTimestamp();
        while (condition())
        {
            if (stopping.IsCancellationRequested || time.GetElapsedTime(startedAt) > timeout)
            {
                return false;
            }

            await Task.Delay(PollInterval, time, CancellationToken.None);
        }

        return true;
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
        long? sentTerm = null;
        while (await outbox.WaitAsync(stoppingToken))
        {
            var (body, count, leaderTerm) = outbox.DequeueBatch();
            var status = node.Current;
            var isUnplanned = status.Term == leaderTerm && status.LeaderChange?.IsUnplanned() == true;
            if (leaderTerm is { } term && term != sentTerm && !isUnplanned)
            {
                await peers.AskOthersAsync(DrainQuery, new Backlog(outbox.Shard, term)).WaitAsync(stoppingToken);
            }

            sentTerm = leaderTerm ?? sentTerm;
            var endsEarlierTerms = isUnplanned || !peers.HasOlderPeer; // That release does not say when it is done.
            if (router.IsMember(outbox.Shard)
                && !await TrySendAsync(outbox.Shard, body, leaderTerm, endsEarlierTerms, stoppingToken))
            {
                outbox.OnDropped(count);
            }

            outbox.OnBatchDone(leaderTerm);
        }
    }

    private async Task<bool> TrySendAsync(
        string shard, ReadOnlyMemory<byte> body, long? term, bool endsEarlierTerms, CancellationToken stoppingToken)
    {
        if (router is not { Membership: ShardMembership.Member, Problem: null, Map: { } map }
            || router.Locate(shard, out var address) is not null)
        {
            return false;
        }

        try
        {
            await client.PublishAsync(
                address!.PeerUrl, map.Id, map.Self, map.ClusterId, term, endsEarlierTerms, body, stoppingToken);
            return true;
        }
        catch (NodeException)
        {
            return false; // They may have been delivered. ShardMonitor logs why a shard does not answer.
        }
    }

    /// <summary>The messages for a shard from the clients of earlier leaders.</summary>
    private sealed record Backlog(string Shard, long BeforeTerm);

    private sealed class Outbox(string shard)
    {
        // The number of messages that are queued or in flight, by their leader's term.
        private readonly ConcurrentDictionary<long, int> _unsentCounts = [];

        private readonly Channel<(Publication Message, long? LeaderTerm)> _queue =
            Channel.CreateUnbounded<(Publication, long?)>(new() { SingleReader = true });

        private long _queuedBytes;
        private long _droppedCount;
        private int _batchTermCount; // The messages of the last batch that have a term.

        public string Shard => shard;

        public long DroppedCount => Interlocked.Read(ref _droppedCount);

        public void OnDropped(int count) => Interlocked.Add(ref _droppedCount, count);

        public bool HasMessagesBefore(long term) => _unsentCounts.Any(unsent => unsent.Key < term && unsent.Value > 0);

        /// <summary>Records that the batch from <see cref="DequeueBatch"/> has been sent or dropped.</summary>
        public void OnBatchDone(long? leaderTerm) => CountUnsent(leaderTerm, -_batchTermCount);

        public void Add(Publication publication, long? leaderTerm)
        {
            CountUnsent(leaderTerm, 1);
            var bytes = publication.SizeInBytes;
            if (Interlocked.Add(ref _queuedBytes, bytes) > MaxQueuedBytes
                || !_queue.Writer.TryWrite((publication, leaderTerm)))
            {
                Interlocked.Add(ref _queuedBytes, -bytes);
                CountUnsent(leaderTerm, -1);
                OnDropped(1);
            }
        }

        public ValueTask<bool> WaitAsync(CancellationToken cancellationToken) =>
            _queue.Reader.WaitToReadAsync(cancellationToken);

        public (ReadOnlyMemory<byte> Body, int Count, long? LeaderTerm) DequeueBatch()
        {
            var count = 0;
            _batchTermCount = 0;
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
                _batchTermCount += term is null ? 0 : 1;
            }

            return (body.WrittenMemory, count, leaderTerm);
        }

        private void CountUnsent(long? leaderTerm, int delta)
        {
            if (leaderTerm is { } term && _unsentCounts.AddOrUpdate(term, Start, Adjust, delta) == 0)
            {
                _unsentCounts.TryRemove(new(term, 0));
            }

            static int Start(long term, int delta) => delta;

            static int Adjust(long term, int count, int delta) => count + delta;
        }
    }
}
