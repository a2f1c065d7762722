using Google.Protobuf;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Replication;

/// <summary>Whose turn it is to look again when a key gets a value.</summary>
public sealed class KeyWaitsTests
{
    private static readonly ByteString Key = ByteString.CopyFromUtf8("key");

    private readonly Dictionary<ByteString, Entry> _newest = [];
    private readonly KeyWaits _waits;

    public KeyWaitsTests() => _waits = new KeyWaits(
        key => _newest.TryGetValue(key, out var entry) ? ReadResult.Of(entry) : default, TimeProvider.System);

    [Fact]
    public void All_who_wait_for_that_kind_look_once_in_turn_though_nobody_takes_anything()
    {
        PendingCommand[] readers = [Wait(ValueKind.Stream), Wait(ValueKind.List), Wait(ValueKind.Stream)];

        Write(ValueKind.Stream);

        foreach (var reader in (PendingCommand[])[readers[0], readers[2]])
        {
            Assert.Same(reader, _waits.Next());
            _waits.Add(reader); // It has found nothing that it wants.
        }

        Assert.Null(_waits.Next());
        Assert.False(_waits.HaveChanged);
        Assert.Equal(3, _waits.Count);
    }

    [Fact]
    public void Nobody_looks_after_what_is_gone_again_and_nobody_who_waits_no_longer()
    {
        var (first, second) = (Wait(ValueKind.List), Wait(ValueKind.List));
        Write(ValueKind.List);
        Assert.True(_waits.Remove(first));
        Assert.False(_waits.Remove(first));

        Assert.Same(second, _waits.Next());
        _waits.Add(second);
        Write(ValueKind.List);
        _newest.Clear();

        Assert.Null(_waits.Next());
        Assert.Equal([second], _waits.RemoveAll());
        Assert.Equal(0, _waits.Count);
    }

    [Fact]
    public void Who_waits_for_any_change_hears_that_a_key_is_gone()
    {
        var (reader, _) = (Wait(kind: null), Wait(ValueKind.Stream));

        _waits.Note([new Entry { Key = Key, IsDelete = true }]);

        Assert.Same(reader, _waits.Next());
        Assert.Null(_waits.Next());
    }

    private PendingCommand Wait(ValueKind? kind)
    {
        var command = new PendingCommand([], arrivedAt: 1) { WaitsFor = [Key, Key, ByteString.CopyFromUtf8("other")], WaitsForKind = kind };
        _waits.Add(command);
        return command;
    }

    private void Write(ValueKind kind)
    {
        _newest[Key] = new Entry { Key = Key, Kind = kind, Value = Key };
        _waits.Note([_newest[Key]]);
    }
}
