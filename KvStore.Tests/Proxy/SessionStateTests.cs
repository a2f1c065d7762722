using System.Buffers;
using KvStore.Proxy;
using KvStore.Tests.Transport;
using KvStore.Transport;

namespace KvStore.Tests.Proxy;

/// <summary>Tests how a proxy's session reads the frames of a node.</summary>
public sealed class SessionStateTests
{
    [Theory]
    [InlineData(RelayFrame.Data, -1, 0, 0)]
    [InlineData(RelayFrame.Settings, -1, 0, 0)]
    [InlineData(RelayFrame.Checkpoint, 8, 0, 0)]
    [InlineData(RelayFrame.Checkpoint, RelayProtocol.CheckpointBytes, 7, 0)] // It answers what was never sent.
    [InlineData(RelayFrame.Checkpoint, RelayProtocol.CheckpointBytes, 2, 3)]
    [InlineData(RelayFrame.Checkpoint, RelayProtocol.CheckpointBytes, 2, -1)]
    public void A_malformed_frame_is_a_protocol_error(RelayFrame kind, int length, long answered, long replay)
    {
        using var state = new SessionState(UnlimitedMemory.OpenAccount());
        state.Requests.Append("PING\r\n"u8);
        byte[] header = [(byte)kind, .. BitConverter.GetBytes(length)];
        var input = new ReadOnlySequence<byte>(
            [.. header, .. BitConverter.GetBytes(answered), .. BitConverter.GetBytes(replay)]);

        Assert.Throws<InvalidDataException>(() => state.ReadFrames(ref input, new ArrayBufferWriter<byte>()));
    }

    [Fact]
    public void A_reply_reaches_the_client_only_with_its_checkpoint()
    {
        using var state = new SessionState(UnlimitedMemory.OpenAccount());
        state.Requests.Append("PING\r\n"u8);
        byte[] frames = [.. CreateFrame(RelayFrame.Data, [.. "+PONG\r\n"u8]), .. CreateCheckpoint(6)];
        var output = new ArrayBufferWriter<byte>();

        for (var length = 0; length <= frames.Length; length++)
        {
            var input = new ReadOnlySequence<byte>(frames[..length]);
            state.ReadFrames(ref input, output);

            Assert.Equal(length == frames.Length ? 7 : 0, output.WrittenCount);
            Assert.Null(state.MoveObstacle);
        }
    }

    [Fact]
    public void The_search_for_receipts_starts_where_the_log_was_when_the_oldest_unanswered_request_was_sent()
    {
        using var state = new SessionState(UnlimitedMemory.OpenAccount());
        state.Requests.Append("PING\r\n"u8, commitIndex: 10);
        state.Requests.Append("BRPOP a 0\r\n"u8, commitIndex: 20);
        state.Requests.Append("PING\r\n"u8, commitIndex: 30);

        Assert.Equal(10, Receive(CreateCheckpoint(0)));
        Assert.Equal(20, Receive(CreateCheckpoint(6)));
        var blocked = CreateFrame(RelayFrame.Blocked, BitConverter.GetBytes(40L));
        Assert.Equal(40, Receive([.. blocked, .. CreateCheckpoint(6)]));

        long Receive(byte[] frames)
        {
            var input = new ReadOnlySequence<byte>(frames);
            state.ReadFrames(ref input, new ArrayBufferWriter<byte>());
            return state.Requests.AfterIndex;
        }
    }

    [Theory]
    [InlineData("the same", true)]
    [InlineData("another", false)]
    [InlineData("a shorter", false)]
    public void A_part_of_a_reply_is_completed_only_by_the_same_reply(string repetition, bool isCompleted)
    {
        const int PartBytes = 5 << 20;
        using var state = new SessionState(UnlimitedMemory.OpenAccount());
        state.Requests.Append("GET k\r\n"u8);
        var reply = new byte[6 << 20];
        Random.Shared.NextBytes(reply);
        var output = new ArrayBufferWriter<byte>();
        Assert.Null(Receive(CreateFrame(RelayFrame.Data, reply)[..(RelayProtocol.HeaderBytes + PartBytes)]));
        Assert.Null(state.MoveObstacle);

        state.OnMoved();
        state.Requests.Append("PING\r\n"u8); // Its reply must not be taken for the rest.
        byte[] repeated = repetition switch { "another" => [1, .. reply], "a shorter" => reply[..10], _ => reply };
        var finalFrame =
            Receive([.. CreateCheckpoint(0), .. CreateFrame(RelayFrame.Data, repeated), .. CreateCheckpoint(7)]);

        Assert.Equal(isCompleted ? null : RelayFrame.Closed, finalFrame);
        Assert.True(output.WrittenSpan.SequenceEqual(isCompleted ? reply : reply.AsSpan(0, PartBytes)));
        Assert.Equal(!isCompleted, state.HasPartialReply);

        RelayFrame? Receive(byte[] frames)
        {
            var input = new ReadOnlySequence<byte>(frames);
            return state.ReadFrames(ref input, output);
        }
    }

    private static byte[] CreateCheckpoint(long position) =>
        CreateFrame(RelayFrame.Checkpoint, [.. BitConverter.GetBytes(position), .. BitConverter.GetBytes(position)]);

    private static byte[] CreateFrame(RelayFrame kind, byte[] payload) =>
        [(byte)kind, .. BitConverter.GetBytes(payload.Length), .. payload];
}
