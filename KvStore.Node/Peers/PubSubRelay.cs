using System.Runtime.CompilerServices;
using System.Threading.Channels;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>Relays pub/sub messages to and from the other members, over the connections that Raft uses.</summary>
/// <remarks>
/// The messages bypass the Raft log and the leader. Delivery is at most once: when a buffer is full they are
/// dropped, so that they cannot hold up replication (the Bounded Resources invariant). A node that has not caught up
/// since it started relays none, because it may have admitted clients that the cluster has since locked out.
/// </remarks>
internal sealed class PubSubRelay(
    NodeOptions options, ReplicationLoop loop, NodeStatus node, PeerDirectory peers, TimeProvider time) : IDisposable
{
    private const int MaxIncomingBytes = Limits.MaxRequestBytes;

    private readonly PublicationBatcher _outgoing = new(
        batcher => loop.Post(_ => Broadcast(peers, batcher.Dequeue())), time);

    private readonly Channel<Publication> _incoming =
        Channel.CreateUnbounded<Publication>(new() { SingleReader = true });
    private long _incomingBytes;
    private int _subscriptionCount;

    /// <summary>The number of connected peers that have a Redis listener.</summary>
    public int ReachablePeerCount =>
        peers.Members.Count(static peer => peer is { Connection: not null, RedisUrl: not null });

    /// <summary>Returns whether any client of this node has a subscription. Thread-safe.</summary>
    public bool HasSubscribers() => Volatile.Read(ref _subscriptionCount) > 0;

    /// <summary>Records added or removed subscriptions, before they are confirmed. Thread-safe.</summary>
    public void AdjustSubscriptionCount(int delta) => Interlocked.Add(ref _subscriptionCount, delta);

    /// <summary>Returns whether another node is known to have ended this node's term without a transfer.</summary>
    public bool WasDeposedAfter(long? leaderTerm) =>
        node.Current is { LeaderChange: { } change } status && status.Term > leaderTerm && change.IsUnplanned();

    /// <summary>Sends a message to all peers. Thread-safe; the messages of one thread arrive in order.</summary>
    /// <param name="leaderTerm">
    /// For a client of the primary endpoint, the term in which this node has served it. A frozen leader can get to its
    /// message after the client has published more on the next. The peers close their connections to such a leader
    /// (<see cref="PeerNetwork.CheckConnections"/>), so the message must not use one that has been opened since.
    /// </param>
    public void Send(Publication publication, long? leaderTerm = null)
    {
        if (node.CatchUp.HasCaughtUp)
        {
            _outgoing.Add(publication, leaderTerm);
        }
    }

    /// <summary>
    /// Queues a peer's message for <see cref="ReadAllAsync"/>, so that the thread that reads Raft messages does not
    /// deliver it to subscribers.
    /// </summary>
    public void Receive(Publication publication)
    {
        // Without a Redis listener there are no subscribers.
        if (options.RedisPort is null || !node.CatchUp.HasCaughtUp)
        {
            return;
        }

        var bytes = publication.SizeInBytes;
        if (Interlocked.Add(ref _incomingBytes, bytes) > MaxIncomingBytes || !_incoming.Writer.TryWrite(publication))
        {
            Interlocked.Add(ref _incomingBytes, -bytes);
        }
    }

    /// <summary>Returns the messages from peers as they arrive. Only one reader is allowed.</summary>
    public async IAsyncEnumerable<Publication> ReadAllAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var publication in _incoming.Reader.ReadAllAsync(cancellationToken))
        {
            yield return publication;
            Interlocked.Add(ref _incomingBytes, -publication.SizeInBytes);
        }
    }

    public void Dispose() => _outgoing.Dispose();

    // Runs on the loop. The publishers have encoded the messages already, so the loop only copies one buffer per peer.
    private static void Broadcast(PeerDirectory peers, (ReadOnlyMemory<byte> Frames, long? LeaderTerm) batch)
    {
        foreach (var peer in peers.Members)
        {
            if (batch.LeaderTerm is not { } term || peer.Connection?.DatesFromTerm(term) == true)
            {
                peer.Connection?.Publish(batch.Frames);
            }
        }
    }
}
