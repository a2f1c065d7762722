using System.Runtime.CompilerServices;
using System.Threading.Channels;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Peers;

/// <summary>
/// Carries what clients publish to the clients of all other nodes, over the connections that the log has. It is in no
/// log itself: it arrives once or not at all, whoever leads. Where too much waits it is dropped, so the log waits for
/// none of it (BOUNDED).
/// </summary>
internal sealed class PubSubRelay(ReplicationLoop loop)
{
    private const int SentBytesMax = 4 << 20;
    private const int ReceivedBytesMax = 32 << 20;

    private readonly Lock _gate = new();
    private readonly Channel<Publication> _received =
        Channel.CreateUnbounded<Publication>(new() { SingleReader = true });
    private ArrayBufferWriter<byte> _waiting = new();
    private long _receivedBytes;

    /// <summary>How many other nodes take what is sent.</summary>
    public int ReachablePeerCount =>
        loop.Peers.Count(static peer => peer is { Connection: not null, RedisUrl: not null });

    /// <summary>
    /// Sends something to all other nodes, from any thread. They get what one thread sends in its order.
    /// </summary>
    public void Send(Publication publication)
    {
        lock (_gate)
        {
            if (_waiting.WrittenCount == 0)
            {
                loop.Post(_ => HandOver());
            }

            if (_waiting.WrittenCount < SentBytesMax)
            {
                MessageCodec.Write(publication, _waiting);
            }
        }
    }

    /// <summary>
    /// Takes what has come from another node: whoever reads a connection has more urgent things to do.
    /// </summary>
    public void Receive(Publication publication)
    {
        if (loop.RedisPort is null)
        {
            return; // There is nobody to hear it.
        }

        var isTaken = Interlocked.Add(ref _receivedBytes, publication.SizeInBytes) <= ReceivedBytesMax
            && _received.Writer.TryWrite(publication);
        Interlocked.Add(ref _receivedBytes, isTaken ? 0 : -publication.SizeInBytes);
    }

    /// <summary>What clients of the other nodes publish, as it comes.</summary>
    public async IAsyncEnumerable<Publication> ReadAllAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var publication in _received.Reader.ReadAllAsync(cancellationToken))
        {
            yield return publication;
            Interlocked.Add(ref _receivedBytes, -publication.SizeInBytes);
        }
    }

    // Encoded once, and for the loop a single piece, however many there are.
    private void HandOver()
    {
        ReadOnlyMemory<byte> publications;
        lock (_gate)
        {
            publications = _waiting.WrittenMemory;
            _waiting = new();
        }

        foreach (var peer in loop.Peers)
        {
            peer.Connection?.Publish(publications.Span);
        }
    }
}
