using KvStore.Node.Peers;
using KvStore.Node.Replication;
using Microsoft.Extensions.Time.Testing;
using static KvStore.Node.Peers.ConnectionSlot;

namespace KvStore.Tests.Transport;

/// <summary>Tests how two nodes that both dial agree on one connection.</summary>
public sealed class ConnectionSlotTests
{
    private readonly FakeTimeProvider _time = new();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Of_two_requests_that_cross_the_one_with_priority_wins_on_both_sides(bool isLoserRequestLate)
    {
        var winner = new ConnectionSlot(hasPriority: true, _time);
        var loser = new ConnectionSlot(hasPriority: false, _time);
        var winnerDial = BeginRequest(winner);
        var loserDial = BeginRequest(loser);
        const long LoserRequest = 1;
        const long LoserResponse = 2;

        Assert.Equal(Decision.Accepted, Accept(loser, "winner", sequence: 1));
        if (isLoserRequestLate)
        {
            winner.CompleteDial(winnerDial, "loser", LoserResponse);
        }

        Assert.Equal(Decision.Superseded, Accept(winner, "loser", LoserRequest));
        Assert.True(loserDial.Replaced.IsCancellationRequested);
        Assert.False(winnerDial.Replaced.IsCancellationRequested);
        loser.Release(loserDial);
        Assert.Null(loser.TryBeginDial());
    }

    [Fact]
    public void An_attempt_that_cannot_connect_does_not_keep_the_peer_out()
    {
        var slot = new ConnectionSlot(hasPriority: true, _time);
        var dial = slot.TryBeginDial()!;

        Assert.Equal(Decision.Accepted, Accept(slot, "peer", sequence: 1));
        Assert.False(slot.TryBeginRequest(dial));
    }

    [Fact]
    public void A_request_that_gets_no_response_loses_its_priority()
    {
        var slot = new ConnectionSlot(hasPriority: true, _time);
        var dial = BeginRequest(slot);

        _time.Advance(PriorityPeriod);

        Assert.Equal(Decision.Accepted, Accept(slot, "peer", sequence: 1));
        Assert.Throws<OperationCanceledException>(() => slot.CompleteDial(dial, "peer", sequence: 2));
    }

    [Fact]
    public void A_process_that_has_lost_its_connection_replaces_it_at_once()
    {
        var slot = new ConnectionSlot(hasPriority: true, _time);
        var first = new Claim();
        slot.Accept(first, "peer", sequence: 1, _time.GetTimestamp());

        Assert.Equal(Decision.Accepted, Accept(slot, "peer", sequence: 2));
        Assert.True(first.Replaced.IsCancellationRequested);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_new_process_replaces_a_silent_one_but_not_a_live_one(bool isAlive)
    {
        var slot = new ConnectionSlot(hasPriority: true, _time);
        var connection = new PeerConnection(new StreamPipe(Stream.Null), static (_, _) => { }, static () => { }, _time);
        slot.Accept(new Claim { Connection = connection }, "old", sequence: 9, _time.GetTimestamp());
        var arrivedAt = _time.GetTimestamp();
        Assert.Equal(Decision.Undecided, slot.Accept(new Claim(), "new", sequence: 1, arrivedAt));

        _time.Advance(SilenceTimeout);
        if (isAlive)
        {
            connection.CheckKeepAlive(wasProcessPaused: true); // Counts the peer as heard from just now.
        }

        Assert.Equal(
            isAlive ? Decision.Duplicate : Decision.Accepted, slot.Accept(new Claim(), "new", sequence: 1, arrivedAt));
    }

    private static Claim BeginRequest(ConnectionSlot slot)
    {
        var dial = slot.TryBeginDial()!;
        Assert.True(slot.TryBeginRequest(dial));
        return dial;
    }

    private Decision Accept(ConnectionSlot slot, string processId, long sequence) =>
        slot.Accept(new Claim(), processId, sequence, _time.GetTimestamp());
}
