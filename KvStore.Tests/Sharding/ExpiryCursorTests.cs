using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Sharding;

public sealed class ExpiryCursorTests
{
    [Fact]
    public void The_sweeps_get_past_the_expired_keys_of_slots_that_have_moved()
    {
        const int MovedCount = ExpiryCursor.MaxSkippedKeys + 1;
        using var store = new CommandHarness(cacheBytes: 16 << 20);
        var map = new SlotMap("map", "shard1", [new(0, 16_383, "shard1")]);
        store.Write(txn => txn.TryAssignSlots(map));
        store.ExecuteTransaction(Enumerable.Range(0, MovedCount).Select(i => $"SET {{a}}{i} v PX 1".Split(' ')));
        store.Run("SET", "b", "v", "PX", "2");
        var move = new SlotMove("move", "shard1", "shard2", new SlotSet(slot => slot > 8_191), 1, MovePhase.Deleting);
        store.Write(txn => txn.PutSlots(map.Assign(move) with { Move = move }));
        store.NowMs += 10;
        var rowCount = store.CountRows();

        store.SweepExpired();
        Assert.Equal(rowCount, store.CountRows());
        store.SweepExpired();
        Assert.Equal(rowCount - 1, store.CountRows());
    }
}
