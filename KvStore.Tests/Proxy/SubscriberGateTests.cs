using KvStore.Proxy;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Proxy;

/// <summary>Tests when a proxy sends requests to a leader to which its subscribers are moving.</summary>
public sealed class SubscriberGateTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly Upstream _next = CreateLeader(CancellationToken.None);

    [Fact]
    public async Task Requests_wait_for_each_subscriber_also_when_it_returns_to_the_same_leader()
    {
        var gate = new SubscriberGate(_time);
        await using var subscriber = new Client();
        gate.Set(subscriber, CreateLeader(CancellationToken.None));
        for (var move = 0; move < 2; move++)
        {
            var waiting = gate.WaitAsync(_next, TestRun.Token);
            Assert.False(waiting.IsCompleted);

            gate.Set(subscriber, _next);
            Assert.True(await waiting);
            gate.Set(subscriber, leader: null);
        }

        Assert.False(subscriber.IsAborted);
    }

    [Fact]
    public async Task A_subscriber_that_does_not_move_in_time_is_disconnected_rather_than_missing_messages()
    {
        var gate = new SubscriberGate(_time);
        await using var moved = new Client();
        await using var slow = new Client();
        gate.Set(moved, _next);
        gate.Set(slow, leader: null);
        var waiting = gate.WaitAsync(_next, TestRun.Token);

        _time.Advance(SubscriberGate.Timeout);

        Assert.True(await waiting);
        Assert.Equal((false, true), (moved.IsAborted, slow.IsAborted));
        Assert.True(gate.WaitAsync(_next, TestRun.Token).IsCompleted);
    }

    [Fact]
    public async Task Waiting_for_a_leader_that_retires_disconnects_no_subscriber()
    {
        var gate = new SubscriberGate(_time);
        using var retirement = new CancellationTokenSource();
        await using var subscriber = new Client();
        gate.Set(subscriber, _next);
        var waiting = gate.WaitAsync(CreateLeader(retirement.Token), TestRun.Token);

        await retirement.CancelAsync();

        Assert.False(await waiting);
        Assert.False(subscriber.IsAborted);
    }

    private static Upstream CreateLeader(CancellationToken retired) =>
        new(new NodeClaim("leader", Term: 1, new Uri("http://leader"), null, false, WriteTimeout: default), retired);

    private sealed class Client : DefaultConnectionContext
    {
        public bool IsAborted { get; private set; }

        public override void Abort(ConnectionAbortedException abortReason) => IsAborted = true;
    }
}
