using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Transport;

/// <summary>Tests how clients share the memory of a process.</summary>
public sealed class MemoryBudgetTests
{
    private const int Mb = 1 << 20;

    private readonly FakeTimeProvider _time = new();
    private readonly MemoryBudget _budget;

    public MemoryBudgetTests() => _budget = new(100 * Mb, _time, NullLogger<MemoryBudget>.Instance);

    [Fact]
    public async Task The_largest_holder_is_disconnected_whoever_exceeds_the_limit()
    {
        var disconnected = new TaskCompletionSource();
        var large = _budget.Open(() => "large", disconnected.SetResult);
        var medium = Open();
        var small = Open();
        large.Add(MemoryUse.Output, 60 * Mb);
        medium.Add(MemoryUse.State, 39 * Mb);

        small.Add(MemoryUse.Input, 2 * Mb);
        small.Add(MemoryUse.Input, 2 * Mb); // The memory that is about to be released is enough.

        await disconnected.Task;
        Assert.Equal((true, false, false), (large.IsEvicted, medium.IsEvicted, small.IsEvicted));
        Array.ForEach([large, medium, small], account => account.Dispose());
        small.Add(MemoryUse.Input, -4 * Mb);
        Assert.Equal((0, 1), (_budget.UsedBytes, _budget.EvictionCount));
    }

    [Fact]
    public void An_optional_charge_evicts_only_a_larger_holder()
    {
        var holder = Open();
        holder.Add(MemoryUse.Output, 60 * Mb);
        var charge = new MemoryCharge(Open(), MemoryUse.Commands);

        Assert.False(charge.TrySet(70 * Mb));
        Assert.Equal(0, _budget.EvictionCount);
        Assert.True(charge.TrySet(50 * Mb));
        Assert.True(holder.IsEvicted);
    }

    [Fact]
    public void A_shared_buffer_counts_once_until_its_last_holder_releases_it()
    {
        MemoryAccount[] holders = [Open(), Open(), Open()];
        var buffer = new SharedBuffer(new byte[40 * Mb]);
        var idleBytes = _budget.UsedBytes;

        Array.ForEach(holders, holder => buffer.Charge.Retain(holder, MemoryUse.Output));

        Assert.Equal(idleBytes + (40 * Mb), _budget.UsedBytes);
        Assert.All(holders, holder => Assert.Equal(40 * Mb, holder.GetBytes(MemoryUse.Output)));
        Array.ForEach(holders, holder => holder.Dispose());
        Assert.Equal(40 * Mb, _budget.UsedBytes);
        Array.ForEach(holders, holder => buffer.Charge.Release(holder, MemoryUse.Output));
        Assert.Equal((0, 0), (_budget.UsedBytes, _budget.EvictionCount));
    }

    [Fact]
    public async Task Clients_wait_for_memory_in_order_of_arrival()
    {
        var holder = Open();
        Assert.True(await ReserveAsync(holder, 30));
        var large = Open();
        var small = Open();
        Task<bool>[] waits = [ReserveAsync(large, 30), ReserveAsync(small, 5)];
        Assert.Equal((0, 0), (large.GetBytes(MemoryUse.Request), small.GetBytes(MemoryUse.Request)));

        holder.Dispose();

        Assert.DoesNotContain(false, await Task.WhenAll(waits));
    }

    [Fact]
    public async Task Two_clients_that_both_need_more_do_not_deadlock()
    {
        var older = Open();
        var newer = Open();
        await ReserveAsync(older, 20);
        await ReserveAsync(newer, 20);
        var newerGrows = ReserveAsync(newer, 40);

        Assert.True(await ReserveAsync(older, 40));
        Assert.Equal(20 * Mb, newer.GetBytes(MemoryUse.Request));
        older.Add(MemoryUse.Request, -60 * Mb);
        Assert.True(await newerGrows);
    }

    [Fact]
    public async Task A_client_that_keeps_a_little_of_its_request_does_not_hold_up_the_others()
    {
        var idle = Open();
        await ReserveAsync(idle, 3);

        idle.Add(MemoryUse.Request, 1_024 - (3 * Mb));

        Assert.True(ReserveAsync(Open(), 80) is { IsCompletedSuccessfully: true });
    }

    [Fact]
    public async Task The_newest_reservations_fail_if_those_that_wait_leave_no_room_for_any()
    {
        var clients = Enumerable.Range(0, 49).Select(_ => Open()).ToList();
        clients.ForEach(client => client.Add(MemoryUse.Input, 2 * Mb));
        var waits = clients.ConvertAll(client => ReserveAsync(client, 2));

        _time.Advance(StallDetector.Interval);

        Assert.False(await waits[^1]);
        clients[^4..].ForEach(client => client.Dispose());
        Assert.True(await waits[0]);
    }

    [Fact]
    public void All_holders_of_a_shared_backlog_are_evicted_together()
    {
        MemoryAccount[] holders = [Open(), Open(), Open()];
        var buffer = new SharedBuffer(new byte[60 * Mb]);
        Array.ForEach(holders, holder => buffer.Charge.Retain(holder, MemoryUse.Messages));
        var other = Open();

        other.Add(MemoryUse.Input, 50 * Mb);

        Assert.Equal((3, false), (_budget.EvictionCount, other.IsEvicted));
    }

    [Fact]
    public async Task A_reservation_that_can_never_fit_fails_at_once() => Assert.False(await ReserveAsync(Open(), 99));

    [Theory]
    [InlineData(MemoryUse.Request, 0, true)]
    [InlineData(MemoryUse.Request, 1_000, true)]
    [InlineData(MemoryUse.Output, 1_000, true)]
    [InlineData(MemoryUse.State, 0, true)]
    [InlineData(MemoryUse.Request, StallDetector.MinProgressBytes / 4, false)]
    [InlineData(MemoryUse.Commands, 0, false)]
    public async Task A_client_that_is_too_slow_is_disconnected_once_another_waits(
        MemoryUse use, int bytesPerCheck, bool isExpected)
    {
        var holder = Open();
        var subscriber = Open();
        holder.Add(use, 80 * Mb);
        subscriber.Add(MemoryUse.State, Mb);
        var wait = ReserveAsync(Open(), 20);

        for (var check = 0; check < 2 * StallDetector.MaxIdleChecks; check++)
        {
            holder.TransferredBytes += bytesPerCheck;
            _time.Advance(StallDetector.Interval);
            _budget.EvictStalledHolders();
        }

        Assert.Equal((isExpected, false), (holder.IsEvicted, subscriber.IsEvicted));
        holder.Dispose();
        Assert.True(await wait);
    }

    [Fact]
    public async Task A_paused_holder_has_not_stalled()
    {
        var paused = Open();
        var stalled = Open();
        paused.IsPaused = true;
        paused.Add(MemoryUse.Request, 50 * Mb);
        stalled.Add(MemoryUse.Request, 40 * Mb);
        var wait = ReserveAsync(Open(), 20);

        for (var check = 0; check < 2 * StallDetector.MaxIdleChecks; check++)
        {
            _time.Advance(StallDetector.Interval);
            _budget.EvictStalledHolders();
        }

        Assert.False(paused.IsEvicted);
        Assert.True(stalled.IsEvicted);
        stalled.Dispose();
        Assert.True(await wait);
    }

    [Fact]
    public async Task Many_small_holders_cannot_keep_a_reservation_waiting()
    {
        var holders = Enumerable.Range(0, 900).Select(_ => Open()).ToList();
        holders.ForEach(holder => holder.Add(MemoryUse.Input, 100_000));
        var wait = ReserveAsync(Open(), 5);

        for (var check = 0; check < 2 * StallDetector.MaxIdleChecks; check++)
        {
            _time.Advance(StallDetector.Interval);
            _budget.EvictStalledHolders();
        }

        Assert.InRange(_budget.EvictionCount, 1, 50);
        holders.FindAll(holder => holder.IsEvicted).ForEach(holder => holder.Dispose());
        Assert.True(await wait);
    }

    [Fact]
    public Task A_client_that_is_waited_for_is_evicted_only_after_a_minute_without_progress() => Task.Run(async () =>
    {
        // Without the test's synchronization context, the wait continues within each tick.
        var disconnected = new TaskCompletionSource();
        var client = _budget.Open(() => "a client", disconnected.SetResult);
        var waiting = client.WaitForClientAsync(disconnected.Task);

        for (var second = 0; second < 100 + 60; second++)
        {
            Assert.False(client.IsEvicted);
            client.TransferredBytes += second < 100 ? 1 : 0;
            _time.Advance(TimeSpan.FromSeconds(1));
        }

        Assert.True(client.IsEvicted);
        await waiting;
    }, TestRun.Token);

    [Fact]
    public void Unread_output_holds_up_a_client_if_it_is_much_or_memory_is_scarce()
    {
        var reader = Open();
        var other = Open();
        reader.Add(MemoryUse.Output, 40 * Mb);
        var untilLess = reader.WaitForOutputAsync();
        Assert.False(untilLess.IsCompleted);
        reader.Add(MemoryUse.Output, -8 * Mb);
        Assert.True(untilLess.IsCompleted);
        Assert.True(reader.WaitForOutputAsync().IsCompleted);
        other.Add(MemoryUse.State, 60 * Mb);

        var untilRead = reader.WaitForOutputAsync();
        reader.Add(MemoryUse.Output, -15 * Mb);
        Assert.False(untilRead.IsCompleted);
        reader.Add(MemoryUse.Output, -Mb);
        Assert.True(untilRead.IsCompleted);

        var untilFreed = reader.WaitForOutputAsync();
        Assert.False(untilFreed.IsCompleted);
        other.Dispose();
        Assert.True(untilFreed.IsCompleted);
    }

    private static Task<bool> ReserveAsync(MemoryAccount account, long mb) =>
        account.TryReserveAsync(MemoryUse.Request, mb * Mb, CancellationToken.None);

    private MemoryAccount Open() => _budget.Open(() => "a client", () => { });
}
