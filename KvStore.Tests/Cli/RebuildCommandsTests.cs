using KvStore.Cli.Import;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Cli;

/// <summary>Tests the commands with which an import copies a value that it cannot send with <c>RESTORE</c>.</summary>
public sealed class RebuildCommandsTests
{
    [Theory]
    [InlineData("XADD s IDMP p 1 * f v", "XADD s IDMP q 1 * f v")]
    [InlineData("XGROUP CREATE s g 0 MKSTREAM", "XGROUP DESTROY s g")]
    public void A_rebuilt_stream_has_the_same_idempotent_IDs_and_settings(string first, string second)
    {
        using var store = new CommandHarness();
        store.Run(RedisClient.SplitArguments(first));
        store.Run("XCFGSET", "s", "IDMP-MAXSIZE", "7");
        store.Run(RedisClient.SplitArguments(second));
        var original = RdbPayload.Read(store.Execute("DUMP", "s").Text, long.MaxValue);

        foreach (var command in RebuildCommands.Create("copy"u8.ToArray(), original))
        {
            Assert.NotEqual(ReplyKind.Error, store.Execute([.. command.Select(argument => argument.ToArray())]).Kind);
        }

        var copy = RdbPayload.Read(store.Execute("DUMP", "copy").Text, long.MaxValue).Stream!;
        Assert.Equal(7, copy.Idempotency!.MaxSize);
        Assert.Equal(original.Stream!.Entries.TakeLast(1).Select(entry => entry.Id), GetEntryIds(copy));

        static IEnumerable<StreamId> GetEntryIds(RdbStream stream) =>
            stream.Idempotency!.Ids.Select(id => id.EntryId);
    }
}
