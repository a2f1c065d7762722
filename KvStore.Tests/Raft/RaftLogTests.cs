namespace KvStore.Tests.Raft;

public sealed class RaftLogTests
{
    private readonly RaftLog _log =
        new(new HardState(), new LogBounds(FirstIndex: 1, LastIndex: 0, AppliedIndex: 0, TimeMs: 0, Batches: []));

    public RaftLogTests()
    {
        // Ten rows of two entries and 100 bytes.
        for (var first = 1; first < 20; first += 2)
        {
            _log.Append(first, 2, 100, first == 1 ? [new TermStart(1, 1)] : [], []);
        }
    }

    [Fact]
    public void A_message_ends_with_the_row_that_fills_it_and_has_one_at_least()
    {
        Assert.Equal(6, _log.LastIndexOfMessage(1, maxBytes: 300));
        Assert.Equal(6, _log.LastIndexOfMessage(2, maxBytes: 399));
        Assert.Equal(4, _log.LastIndexOfMessage(3, maxBytes: 1));
        Assert.Equal(20, _log.LastIndexOfMessage(13, maxBytes: 10_000));
    }

    [Fact]
    public void Bytes_are_counted_between_any_two_entries()
    {
        Assert.Equal(1_000, _log.BytesBetween(0, 20));
        Assert.Equal(300, _log.BytesBetween(4, 10));
        Assert.Equal(0, _log.BytesBetween(10, 10));
    }

    [Fact]
    public void The_beginning_goes_when_there_is_more_than_enough_of_it_and_nobody_needs_it()
    {
        Assert.False(_log.Compact(retainedBytes: 1_000, upTo: 20));

        Assert.True(_log.Compact(retainedBytes: 500, upTo: 7));
        Assert.Equal(7, _log.FirstIndex);

        Assert.True(_log.Compact(retainedBytes: 500, upTo: 20));
        Assert.Equal(11, _log.FirstIndex);
        Assert.Equal(200, _log.BytesBetween(12, 16));
        Assert.Equal(16, _log.LastIndexOfMessage(13, maxBytes: 200));
    }

    [Fact]
    public void A_cut_goes_through_a_row_and_the_log_goes_on_from_there()
    {
        _log.Truncate(5);
        _log.Append(6, 1, 50, [new TermStart(2, 6)], []);

        Assert.Equal(new LogPosition(2, 6), _log.LastPosition);
        Assert.Equal(1, _log.Terms.TermAt(5));
        Assert.Equal(6, _log.LastIndexOfMessage(3, maxBytes: 10_000));
        Assert.Throws<InvariantViolationException>(() => _log.Append(8, 1, 50, [], []));
    }
}
