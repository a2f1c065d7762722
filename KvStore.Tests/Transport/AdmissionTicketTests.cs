using System.Net;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Transport;

/// <summary>The timing and the shares of <see cref="Admission"/>, with a fake clock.</summary>
public sealed class AdmissionTicketTests
{
    private const int BudgetBytes = 192 << 20; // That of a node in a container of 1 GiB.

    private static readonly TimeSpan LoginTimeout = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(1);

    private readonly TestTime _time = new();
    private readonly MemoryBudget _budget;
    private readonly Admission _admission;

    public AdmissionTicketTests()
    {
        _budget = new MemoryBudget(BudgetBytes, _time, NullLogger<MemoryBudget>.Instance);
        _admission = new Admission(_budget, LoginTimeout, _time, NullLogger<Admission>.Instance);
    }

    [Fact]
    public void A_pool_of_half_the_limit_can_connect_before_any_of_it_logs_in()
    {
        _time.HasTimers = false;
        var pool = Enumerable.Range(0, _admission.MaxClients / 2).Select(_ => Enter()).ToList();

        Assert.All(pool, ticket => Assert.True(ticket.TryAdmit(isOperator: false)));
    }

    [Fact]
    public void Displaced_connections_are_a_backlog_until_they_have_closed()
    {
        var displaced = Enumerable.Range(0, 1_000).Select(_ => Enter()).ToList();
        Assert.False(_admission.HasClosingBacklog);

        _time.Advance(LoginTimeout);
        Assert.True(_admission.HasClosingBacklog);

        displaced.ForEach(ticket => ticket.Dispose());
        Assert.False(_admission.HasClosingBacklog);
    }

    [Fact]
    public async Task A_listener_pauses_only_while_displaced_connections_pile_up()
    {
        var listener = new LayeredListener(new EagerListener(), _admission, new TcpKeepAlive(0), accepted => accepted);
        var endsAnyPause = new CancellationToken(canceled: true);
        var displaced = Enumerable.Range(0, 1_000).Select(_ => Enter()).ToList();
        _time.Advance(LoginTimeout);

        await Assert.ThrowsAsync<TaskCanceledException>(async () => await listener.AcceptAsync(endsAnyPause));

        displaced.ForEach(ticket => ticket.Dispose());
        Assert.NotNull(await listener.AcceptAsync(endsAnyPause));
    }

    [Fact]
    public void A_connection_in_use_is_displaced_after_an_idle_one()
    {
        _time.HasTimers = false;
        var scraper = Enter();
        var idle = Enter();
        _time.Advance(TimeSpan.FromSeconds(1));
        scraper.Renew();

        for (var i = 1; i < _admission.MaxClients / 2; i++)
        {
            Enter();
        }

        Assert.True(idle.Dropped.IsCancellationRequested);
        Assert.False(scraper.Dropped.IsCancellationRequested);
    }

    [Fact]
    public void The_deadline_spares_clients_peers_tunnels_and_connections_that_wait_for_the_server()
    {
        AdmissionTicket[] spared = [Enter(), Enter(), Enter(), Enter()];
        var silent = Enter();
        Assert.True(spared[0].TryAdmit(isOperator: false));
        Assert.True(spared[1].TryAdmitTunnel(hasCredentials: false));
        spared[2].AdmitPeer();
        spared[3].SuspendDeadline();

        _time.Advance(LoginTimeout);

        Assert.False(silent.TryAdmit(isOperator: true));
        Assert.Contains(Admission.TimeoutSetting, silent.RefusalMessage, StringComparison.Ordinal);
        Assert.All(spared, ticket => Assert.False(ticket.Dropped.IsCancellationRequested));
    }

    [Fact]
    public void The_buffers_of_unauthenticated_connections_take_at_most_a_quarter_of_the_budget()
    {
        AdmissionTicket[] tickets = [Enter(), Enter(), Enter(), Enter()];
        Assert.True(tickets[0].TryAdmit(isOperator: false));

        foreach (var ticket in tickets)
        {
            new MemoryCharge(ticket.Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 8);
        }

        Assert.Equal([false, true, false, false], tickets.Select(ticket => ticket.Dropped.IsCancellationRequested));
    }

    [Fact]
    public void A_small_buffer_outlasts_larger_ones_that_came_later()
    {
        AdmissionTicket[] tickets = [Enter(), Enter(), Enter()];

        new MemoryCharge(tickets[0].Connection.GetAccount(), MemoryUse.Input).Set(16 << 10);
        new MemoryCharge(tickets[1].Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 8);
        new MemoryCharge(tickets[2].Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 8);

        Assert.Equal([false, true, false], tickets.Select(ticket => ticket.Dropped.IsCancellationRequested));
    }

    [Fact]
    public void A_newcomer_displaces_many_smaller_buffers_but_no_request_that_is_being_served()
    {
        var served = Enter();
        new MemoryCharge(served.Connection.GetAccount(), MemoryUse.Commands).Set(BudgetBytes / 32);
        var idle = Enumerable.Range(0, 7).Select(_ => Enter()).ToList();
        idle.ForEach(
            ticket => new MemoryCharge(ticket.Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 32));
        var newcomer = Enter();

        new MemoryCharge(newcomer.Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 16);

        Assert.False(newcomer.Dropped.IsCancellationRequested || served.Dropped.IsCancellationRequested);
        Assert.Equal(2, idle.Count(ticket => ticket.Dropped.IsCancellationRequested));
    }

    [Fact]
    public void A_flood_of_anonymous_reads_displaces_no_write_in_flight()
    {
        var write = Enter();
        new MemoryCharge(write.Connection.GetAccount(), MemoryUse.Commands).Set(BudgetBytes / 32);

        foreach (var read in Enumerable.Range(0, 16).Select(_ => Enter()))
        {
            read.IsRequestRepeatable = true;
            new MemoryCharge(read.Connection.GetAccount(), MemoryUse.Commands).Set(BudgetBytes / 32);
        }

        Assert.False(write.Dropped.IsCancellationRequested);
    }

    [Fact]
    public void Requests_that_are_being_served_stay_within_the_share_and_keep_no_newcomer_out()
    {
        var served = Enumerable.Range(0, 16).Select(_ => Enter()).ToList();
        served.ForEach(
            ticket => new MemoryCharge(ticket.Connection.GetAccount(), MemoryUse.Commands).Set(BudgetBytes / 32));
        var newcomer = Enter();

        new MemoryCharge(newcomer.Connection.GetAccount(), MemoryUse.Input).Set(BudgetBytes / 1_000);

        Assert.False(newcomer.Dropped.IsCancellationRequested);
        Assert.Equal(9, served.TakeWhile(ticket => ticket.Dropped.IsCancellationRequested).Count());
    }

    [Fact]
    public async Task Failures_delay_a_new_connection_of_that_network_for_at_most_a_second_until_they_are_forgiven()
    {
        FailOften("2001:db8::1");

        var login = Enter("2001:db8::2").WaitForLoginAsync();

        _time.Advance(MaxDelay / 2);
        Assert.False(login.IsCompleted);
        _time.Advance(MaxDelay / 2);
        await login.WaitAsync(Eventually.Deadline, TestRun.Token);

        // Two addresses can share a slot.
        Assert.Contains(Enumerable.Range(1, 9), i => Enter($"10.0.0.{i}").WaitForLoginAsync().IsCompleted);
        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.True(Enter("2001:db8::2").WaitForLoginAsync().IsCompleted);
    }

    [Fact]
    public async Task Concurrent_guesses_on_a_connection_take_turns_and_repeated_credentials_wait_once()
    {
        FailOften("10.0.0.1");
        var ticket = Enter("::ffff:10.0.0.1");

        var first = ticket.WaitForLoginAsync("first");
        var second = ticket.WaitForLoginAsync("second");

        _time.Advance(MaxDelay);
        await first.WaitAsync(Eventually.Deadline, TestRun.Token);
        Assert.False(second.IsCompleted);
        _time.Advance(MaxDelay);
        await second.WaitAsync(Eventually.Deadline, TestRun.Token);
        Assert.True(ticket.WaitForLoginAsync("second").IsCompleted);
    }

    [Fact]
    public async Task A_closing_HTTP_connection_keeps_its_ticket_and_is_aborted_if_its_output_stays_unread()
    {
        var connection = new UnreadConnection();

        var serving = AdmissionExtensions.ServeConnectionAsync(_admission, connection, _ => Task.CompletedTask);

        Assert.Equal(AdmissionState.Unauthenticated, connection.GetTicket().State);
        _time.Advance(TimeSpan.FromMinutes(1));
        await serving.WaitAsync(Eventually.Deadline, TestRun.Token);
        Assert.Equal(AdmissionState.Closed, connection.GetTicket().State);
    }

    private AdmissionTicket Enter(string address = "10.0.0.1")
    {
        var connection = new DefaultConnectionContext { RemoteEndPoint = new IPEndPoint(IPAddress.Parse(address), 1) };
        _budget.Open(connection);
        return _admission.Enter(connection);
    }

    private void FailOften(string address)
    {
        for (var i = 0; i < 100; i++)
        {
            using var ticket = Enter(address);
            ticket.OnLoginFailed();
        }
    }

    private sealed class TestTime : FakeTimeProvider
    {
        /// <summary>Whether new timers work. Thousands of them are slow, because each change searches all.</summary>
        public bool HasTimers { get; set; } = true;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            HasTimers ? base.CreateTimer(callback, state, dueTime, period) : new StoppedTimer();
    }

    private sealed class StoppedTimer : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period) => true;

        public void Dispose()
        {
        }

        public ValueTask DisposeAsync() => default;
    }

    private sealed class EagerListener : IConnectionListener
    {
        public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Loopback, 0);

        public ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
            new(new DefaultConnectionContext());

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => default;

        public ValueTask DisposeAsync() => default;
    }

    private sealed class UnreadConnection : DefaultConnectionContext
    {
        private readonly TaskCompletionSource _aborted = new();

        public override void Abort(ConnectionAbortedException abortReason) => _aborted.TrySetResult();

        public override async ValueTask DisposeAsync()
        {
            await _aborted.Task;
            await base.DisposeAsync();
        }
    }
}
