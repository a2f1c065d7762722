using Google.Protobuf;
using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

public sealed class InvalidationQueueTests
{
    [Fact]
    public void The_next_reply_does_not_overtake_an_own_key_that_was_released()
    {
        var queue = new InvalidationQueue(clientId: 1, UnrestrictedCaller.Instance.Account, wakeConnection: () => { });
        queue.AddOwn(ByteString.CopyFromUtf8("key"), queue.BeginWrite());
        queue.OnAnswered(queue.LastWriteNumber);

        queue.ReleaseOwn();

        Assert.True(queue.HasOwn);
        Assert.Equal(["*1 $3 key"], queue.DrainOwn().Select(CommandHarness.Format));
        Assert.False(queue.HasPending);
    }
}
