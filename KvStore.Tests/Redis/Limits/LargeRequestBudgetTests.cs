using KvStore.Node.Redis;
using Microsoft.Extensions.Time.Testing;
using static KvStore.Node.Redis.LargeRequestBudget;

namespace KvStore.Tests.Redis;

/// <summary>Tests how clients share the memory for large requests.</summary>
public sealed class LargeRequestBudgetTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly LargeRequestBudget _budget;

    public LargeRequestBudgetTests() => _budget = new(budgetBytes: 100, _time);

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

    [Theory]
    [InlineData(0, true)]
    [InlineData(1_000, true)]
    [InlineData(MinProgressBytes / 5, false)]
    public async Task A_client_that_sends_too_slowly_is_disconnected_once_another_waits(
        int bytesPerSecond, bool isExpected)
    {
        var isDisconnected = false;
        var holder = new Account(() => isDisconnected = true);
        await ReserveAsync(holder, 100);
        for (var second = 0; second < 2 * StallTimeout.TotalSeconds; second++)
        {
            _budget.OnIdle(holder, receivedBytes: second * bytesPerSecond);
            _time.Advance(TimeSpan.FromSeconds(1));
        }

        var wait = ReserveAsync(new Account(() => { }), 1);

        Assert.Equal(isExpected, isDisconnected);
        _budget.Release(holder);
        Assert.True(await wait);
    }

    private Task<bool> ReserveAsync(Account account, long bytes) =>
        _budget.TryReserveAsync(account, bytes, CancellationToken.None);
}
