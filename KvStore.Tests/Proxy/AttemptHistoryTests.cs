using KvStore.Proxy;

namespace KvStore.Tests.Proxy;

/// <summary>Tests when a proxy still sends the requests that a lost leader has left in doubt.</summary>
public sealed class AttemptHistoryTests
{
    private readonly AttemptHistory _history = new();

    [Theory]
    [InlineData(true, 1, 2)]
    [InlineData(false, 1, 2, 3)]
    [InlineData(true, 1, 1, 1, 2, 2)]
    [InlineData(false, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)]
    [InlineData(true, 1, 1, 1, 1, 1, 0, 1, 1, 1, 1, 1)]
    [InlineData(true, 1, 2, 0, 3, 4)] // A zero stands for progress.
    public void A_request_is_given_up_after_three_leaders_or_ten_connections(bool isSentAgain, params int[] terms)
    {
        var canContinue = true;
        foreach (var term in terms)
        {
            if (term == 0)
            {
                _history.OnProgress();
            }
            else
            {
                canContinue &= _history.TryRecordLoss(CreateLeader(term));
            }
        }

        Assert.Equal(isSentAgain, canContinue);
    }

    [Fact]
    public void The_wait_of_a_reader_on_its_first_node_counts_once_toward_its_timeout()
    {
        var time = new StoppedTime();

        _history.OnLeft(CreateLeader(0), isRefused: true, time, heldFor: TimeSpan.FromSeconds(5));
        _history.OnLeft(CreateLeader(0), isRefused: true, time, heldFor: TimeSpan.FromSeconds(3));
        Assert.Equal(TimeSpan.FromSeconds(5), _history.GetRefusedFor(time));

        _history.OnProgress();
        Assert.Equal(TimeSpan.Zero, _history.GetRefusedFor(time));
    }

    private static Upstream CreateLeader(long term) =>
        new(new NodeClaim("node", term, new Uri("http://node"), null, false, TimeSpan.Zero), CancellationToken.None);

    private sealed class StoppedTime : TimeProvider
    {
        public override long GetTimestamp() => 0;
    }
}
