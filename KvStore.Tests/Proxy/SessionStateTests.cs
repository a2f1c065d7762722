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
}
