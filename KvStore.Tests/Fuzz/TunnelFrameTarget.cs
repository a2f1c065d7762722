using System.Buffers.Binary;
using KvStore.Transport;

namespace KvStore.Tests.Fuzz;

/// <summary>Feeds frames to the accepting side of a tunnel whole and in pieces, and reads its streams.</summary>
internal sealed class TunnelFrameTarget : FuzzTarget
{
    private const int ReplyBytes = 100; // What each stream sends, and so can get credit for.

    /// <summary>Creates either side of a tunnel over a connection, for every fuzz target.</summary>
    public static Tunnel CreateTunnel(Stream input, Stream output, Action abort, Action<TunnelStream>? accept = null) =>
        new(new TunnelLink(input, output, abort), maxUnsentBytes: 64 << 10, accept);

    /// <summary>Returns the frames of two streams that each carry a request.</summary>
    public static byte[][] CreateFrames(byte[] request) =>
    [
        Frame(TunnelFrame.Open, streamId: 1),
        [.. Frame(TunnelFrame.Data, streamId: 1, count: 3), .. request[..3]],
        Frame(TunnelFrame.Open, streamId: 2),
        [.. Frame(TunnelFrame.Data, streamId: 2, request.Length), .. request],
        [.. Frame(TunnelFrame.Data, streamId: 1, request.Length - 3), .. request[3..]],
        Frame(TunnelFrame.End, streamId: 1),
        Frame(TunnelFrame.Close, streamId: 2),
    ];

    protected override async Task<bool> RunAsync(Random random)
    {
        var credit = Frame(TunnelFrame.Credit, streamId: 1, ReplyBytes);
        var sent = random.MutateFrames([.. CreateFrames(RedisClient.Encode("GET a")), credit]);

        var wholeRun = ReceiveAsync([sent]);
        var splitRun = ReceiveAsync(random.Split(sent));
        var (whole, split) = (await wholeRun, await splitRun);

        Assert.Equal(whole.Error, split.Error);
        Assert.Equal(whole.Streams, split.Streams);
        Assert.InRange(whole.Streams.Sum(received => received.Length), 0, sent.Length);
        return whole.Error is null;
    }

    private static byte[] Frame(TunnelFrame kind, int streamId, int count = 0)
    {
        byte[] frame = [(byte)kind, .. new byte[2 * sizeof(int)]];
        BinaryPrimitives.WriteInt32LittleEndian(frame.AsSpan(1), streamId);
        BinaryPrimitives.WriteInt32LittleEndian(frame.AsSpan(1 + sizeof(int)), count);
        return frame;
    }

    private static async Task<(List<byte[]> Streams, string? Error)> ReceiveAsync(List<byte[]> pieces)
    {
        var streams = new List<(TunnelStream Stream, Task Reply)>();
        string? error = null;
        try
        {
            await CreateTunnel(new SplitStream(pieces), Stream.Null, abort: () => { }, Accept).RunAsync();
        }
        catch (InvalidDataException e)
        {
            error = e.Message;
        }

        var contents = new List<byte[]>();
        foreach (var (stream, reply) in streams)
        {
            using var received = new MemoryStream();
            await reply;
            await stream.Input.CopyToAsync(received);
            await stream.DisposeAsync();
            contents.Add(received.ToArray());
        }

        return (contents, error);

        void Accept(TunnelStream stream) =>
            streams.Add((stream, stream.Output.WriteAsync(new byte[ReplyBytes]).AsTask()));
    }
}
