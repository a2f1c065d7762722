using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Google.Protobuf;
using KvStore.Node;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Redis;
using KvStore.Proxy;
using KvStore.Tests.Transport;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Fuzz;

/// <summary>Feeds a node's frames to a proxy's session whole and in pieces, and then moves the session.</summary>
internal sealed class RelayFrameTarget : FuzzTarget
{
    private static readonly byte[][] Requests =
        [.. "SELECT 1;SUBSCRIBE a;UNSUBSCRIBE a;MULTI;INCR n".Split(';').Select(RedisClient.Encode)];

    private static readonly byte[][] Frames = CreateFrames();

    /// <summary>The relay handshake of a new client, for every fuzz target.</summary>
    public static RelayHandshake Handshake =>
        new(ClientId: 1L << 32, new IPEndPoint(IPAddress.Loopback, 1), new RelayAttempt(1, Number: 1, Term: 1));

    protected override Task<bool> RunAsync(Random random)
    {
        var sent = random.MutateFrames(Frames);

        var whole = Relay([sent]);

        Assert.Equal(whole, Relay(random.Split(sent)));
        return Task.FromResult(whole.Restoration is not null);
    }

    // Each item is what the node sends after one request. The last request stays unanswered.
    private static byte[][] CreateFrames()
    {
        var pipe = new Pipe();
        var admission = new Admission(
            UnlimitedMemory.CreateBudget(), TimeSpan.FromHours(1), TimeProvider.System, NullLogger<Admission>.Instance);
        using var ticket = admission.Enter(new DefaultConnectionContext());
        var commands = Redis.UnrestrictedCaller.Instance.Commands;
        var session = new RelayedSession(
            new RelayFrameWriter(pipe.Writer), Handshake, ticket, commands, isInMulti: () => false)
        {
            // The session executes no commands, so it neither waits for its stream nor publishes.
            Receipts = new(Handshake.Attempt),
            Delivery = new(stream: null!, startPosition: 0, isLeader: () => true, TimeProvider.System),
            Fences = null!,
        };
        session.OnRequest(bytes: 0, queuedTotal: 0, needsReplay: false, newSettings: null);
        Flush(); // The session reads the frames that follow Attached.
        var frames = new List<byte[]>();
        for (var i = 0; i < Requests.Length - 1; i++)
        {
            if (i is 1 or 2)
            {
                session.OnSubscriptionChanged(ChannelKind.Plain, ByteString.CopyFromUtf8("a"), isSubscribed: i == 1);
            }

            session.OnRequest(Requests[i].Length, i, needsReplay: i == 3, newSettings: i == 0 ? Requests[0] : null);
            session.Output.Write("+OK\r\n"u8);
            session.WriteCheckpoint(dequeuedTotal: i);
            frames.Add(Flush());
        }

        session.End(disconnectsClient: false);
        return [.. frames, Flush()];

        byte[] Flush()
        {
            Assert.True(pipe.Writer.FlushAsync().AsTask().IsCompleted);
            Assert.True(pipe.Reader.TryRead(out var result));
            var bytes = result.Buffer.ToArray();
            pipe.Reader.AdvanceTo(result.Buffer.End);
            return bytes;
        }
    }

    private static (string Replies, string Outcome, string? Restoration) Relay(IEnumerable<byte[]> pieces)
    {
        using var state = new SessionState(UnlimitedMemory.OpenAccount());
        var requests = Requests.SelectMany(request => request).ToArray();
        state.Requests.Append(requests);
        var replies = new ArrayBufferWriter<byte>();
        RelayFrame? finalFrame = null;
        try
        {
            SegmentedInput.Feed(pieces, (ref input) => (finalFrame = state.ReadFrames(ref input, replies)) is null);
        }
        catch (InvalidDataException e)
        {
            return (Convert.ToHexString(replies.WrittenSpan), e.Message, Restoration: null);
        }

        var restoration = new ArrayBufferWriter<byte>();
        if (state.MoveObstacle is null)
        {
            // The next leader must receive the client's own bytes, and nothing else that is in the buffer.
            byte[] retained = [.. state.Requests.Answered.Span, .. state.Requests.Unanswered.Span];
            Assert.Equal(requests[(int)state.Requests.ReplayPosition..], retained);
            state.WriteRestoration(restoration, Handshake, isFull: false);
            ProxyCommands.Classifier.Reject(state.Requests.Unanswered, "ERR", new ArrayBufferWriter<byte>());
        }

        var restored = state.MoveObstacle is null ? Convert.ToHexString(restoration.WrittenSpan) : null;
        return (Convert.ToHexString(replies.WrittenSpan), $"{finalFrame}", restored);
    }
}
