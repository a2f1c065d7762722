using KvStore.Node.Redis.Connection;
using static KvStore.Node.Redis.Connection.LargeRequestBudget;

namespace KvStore.Tests.Redis;

/// <summary>Tests how clients share the memory for large requests.</summary>
public sealed class LargeRequestBudgetTests
{
    private readonly LargeRequestBudget _budget = new(budgetBytes: 100, TimeProvider.System);

    [Fact]
    public async Task Clients_wait_for_memory_in_order_of_arrival()
    {
        var holder = new Account(() => { });
        Assert.True(await ReserveAsync(holder, 60));
        var large = new Account(() => { });
        var small = new Account(() => { });
        Task<bool>[] waits = [ReserveAsync(large, 60), ReserveAsync(small, 10)];
        Assert.Equal((0, 0), (large.Bytes, small.Bytes));

        _budget.Release(holder);

        Assert.DoesNotContain(false, await Task.WhenAll(waits));
    }

    [Fact]
    public async Task Two_clients_that_both_need_more_do_not_deadlock()
    {
        var older = new Account(() => { });
        var newer = new Account(() => { });
        await ReserveAsync(older, 50);
        await ReserveAsync(newer, 50);
        var newerGrows = ReserveAsync(newer, 30);

        Assert.True(await ReserveAsync(older, 30));
        Assert.Equal(50, newer.Bytes);
        _budget.Release(older);
        Assert.True(await newerGrows);
    }

    [Fact]
    public async Task A_client_that_has_stopped_sending_is_disconnected_once_another_waits()
    {
        Account stalled = null!;
        stalled = new Account(() => _budget.Release(stalled));
        await ReserveAsync(stalled, 100);
        stalled.IdleSince = TimeProvider.System.GetTimestamp()
            - (long)(2 * StallTimeout.TotalSeconds * TimeProvider.System.TimestampFrequency);

        Assert.True(await ReserveAsync(new Account(() => { }), 1));
    }

    private Task<bool> ReserveAsync(Account account, long bytes) =>
        _budget.TryReserveAsync(account, bytes, CancellationToken.None);
}
