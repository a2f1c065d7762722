using Google.Protobuf;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Replication;

/// <summary>Whose turn it is to look again when a key gets a value.</summary>
public sealed class BlockedCommandsTests
{
    private static readonly ByteString Key = ByteString.CopyFromUtf8("key");

    private readonly Dictionary<ByteString, Entry> _newest = [];
    private readonly BlockedCommands _waits;

    public BlockedCommandsTests() => _waits = new BlockedCommands(
        key => _newest.TryGetValue(key, out var entry) ? ReadResult.FromWrite(entry) : default, TimeProvider.System);

    [Fact]
    public void All_who_wait_for_that_kind_look_once_in_turn_though_nobody_takes_anything()
    {
        PendingCommand[] readers = [Wait(DataType.Stream), Wait(DataType.List), Wait(DataType.Stream)];

        Write(DataType.Stream);

        foreach (var reader in (PendingCommand[])[readers[0], readers[2]])
        {
            Assert.Same(reader, _waits.DequeueReady());
            _waits.Add(reader); // It has found nothing that it wants.
        }

        Assert.Null(_waits.DequeueReady());
        Assert.False(_waits.HasReadyKeys);
        Assert.Equal(3, _waits.Count);
    }

    [Fact]
    public void Nobody_looks_after_what_is_gone_again_and_nobody_who_waits_no_longer()
    {
        var first = Wait(DataType.List);
        var second = Wait(DataType.List);
        Write(DataType.List);
        Assert.True(_waits.Remove(first));
        Assert.False(_waits.Remove(first));

        Assert.Same(second, _waits.DequeueReady());
        _waits.Add(second);
        Write(DataType.List);
        _newest.Clear();

        Assert.Null(_waits.DequeueReady());
        Assert.Equal([second], _waits.RemoveAll());
        Assert.Equal(0, _waits.Count);
    }

    [Fact]
    public void Who_waits_for_any_change_hears_that_a_key_is_gone()
    {
        var (reader, _) = (Wait(kind: null), Wait(DataType.Stream));

        _waits.SignalKeys([new Entry { Key = Key, IsDelete = true }]);

        Assert.Same(reader, _waits.DequeueReady());
        Assert.Null(_waits.DequeueReady());
    }

    private PendingCommand Wait(DataType? kind)
    {
        var command = new PendingCommand([], arrivedAt: 1)
        {
            BlockingKeys = [Key, Key, ByteString.CopyFromUtf8("other")],
            BlockingType = kind
        };
        _waits.Add(command);
        return command;
    }

    private void Write(DataType kind)
    {
        _newest[Key] = new Entry { Key = Key, Type = kind, Value = Key };
        _waits.SignalKeys([_newest[Key]]);
    }
}
