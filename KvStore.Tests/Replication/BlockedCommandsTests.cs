using Google.Protobuf;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Replication;

/// <summary>Tests which blocked commands are retried, and in what order, when a key is written.</summary>
public sealed class BlockedCommandsTests
{
    private static readonly ByteString Name = ByteString.CopyFromUtf8("key");
    private static readonly DatabaseKey Key = new(0, Name.Memory);

    private readonly Dictionary<DatabaseKey, Entry> _logTail = [];
    private readonly BlockedCommands _blocked;

    public BlockedCommandsTests() => _blocked = new BlockedCommands(
        key => _logTail.TryGetValue(key, out var entry) ? ReadResult.FromRow(entry.GetRow(0), default) : default,
        TimeProvider.System);

    [Fact]
    public void A_write_retries_each_command_blocked_on_its_type_once_in_order()
    {
        var first = Block(ValueKind.Stream);
        Block(ValueKind.List);
        var second = Block(ValueKind.Stream);

        Write(ValueKind.Stream);

        PendingCommand[] expectedOrder = [first, second];
        foreach (var command in expectedOrder)
        {
            Assert.Same(command, _blocked.DequeueReady());
            _blocked.Add(command); // The retry found nothing, so the command blocks again.
        }

        Assert.Null(_blocked.DequeueReady());
        Assert.False(_blocked.HasReadyKeys);
        Assert.Equal(3, _blocked.Count);
    }

    [Fact]
    public void A_command_is_not_retried_once_it_is_removed_or_the_value_is_deleted_again()
    {
        var first = Block(ValueKind.List);
        var second = Block(ValueKind.List);
        Write(ValueKind.List);
        Assert.True(_blocked.Remove(first));
        Assert.False(_blocked.Remove(first));

        Assert.Same(second, _blocked.DequeueReady());
        _blocked.Add(second);
        Write(ValueKind.List);
        _logTail.Clear();

        Assert.Null(_blocked.DequeueReady());
        Assert.Equal([second], _blocked.RemoveAll());
        Assert.Equal(0, _blocked.Count);
    }

    [Fact]
    public void A_write_passes_over_a_canceled_command_that_is_not_removed_yet()
    {
        var canceled = Block(ValueKind.List);
        var next = Block(ValueKind.List);

        canceled.CancelBlocking();
        Write(ValueKind.List);

        Assert.Same(next, _blocked.DequeueReady());
        Assert.Null(_blocked.DequeueReady());
        Assert.True(_blocked.Remove(canceled));
    }

    [Fact]
    public void A_deletion_retries_only_commands_blocked_on_any_change()
    {
        var anyChange = Block(type: null);
        Block(ValueKind.Stream);

        _blocked.SignalKeys(new Entry { Key = Name, IsDelete = true }, DatabaseCatalog.Initial);

        Assert.Same(anyChange, _blocked.DequeueReady());
        Assert.Null(_blocked.DequeueReady());
    }

    private PendingCommand Block(ValueKind? type)
    {
        var command = new PendingCommand(key: default, arrivedAt: 1)
        {
            BlockingKeys = [Key, Key, Key with { Database = 1 }],
            BlockingType = type,
        };
        command.OnQueued();
        _blocked.Add(command);
        return command;
    }

    private void Write(ValueKind type)
    {
        _logTail[Key] = new Entry { Key = Name, Type = type.Code, Value = Name };
        _blocked.SignalKeys(_logTail[Key], DatabaseCatalog.Initial);
    }
}
