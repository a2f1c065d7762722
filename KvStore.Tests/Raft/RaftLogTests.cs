namespace KvStore.Tests.Raft;

public sealed class RaftLogTests
{
    private readonly RaftLog _log = new(
        new HardState(), new LogBounds(FirstIndex: 1, LastIndex: 0, AppliedIndex: 0, TimeMs: 0, Batches: []));

    public RaftLogTests()
    {
        // Ten batches, each of two entries and 100 bytes.
        for (var firstIndex = 1; firstIndex < 20; firstIndex += 2)
        {
            _log.Append(firstIndex, count: 2, bytes: 100, firstIndex == 1 ? [new TermStart(1, 1)] : [], configs: []);
        }
    }

    [Fact]
    public void A_message_holds_as_many_whole_batches_as_fit_but_at_least_one()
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
    public void Compaction_respects_both_the_retained_size_and_the_index_limit()
    {
        _log.CommitTo(_log.LastIndex);
        _log.AppliedTo(_log.LastIndex);
        Assert.False(_log.Compact(retainedBytes: 1_000, upTo: 20));

        Assert.True(_log.Compact(retainedBytes: 500, upTo: 7));
        Assert.Equal(7, _log.FirstIndex);

        Assert.True(_log.Compact(retainedBytes: 500, upTo: 20));
        Assert.Equal(11, _log.FirstIndex);
        Assert.Equal(200, _log.BytesBetween(12, 16));
        Assert.Equal(16, _log.LastIndexOfMessage(13, maxBytes: 200));
    }

    [Fact]
    public void Appending_continues_after_a_truncation_within_a_batch()
    {
        _log.Truncate(5);
        _log.Append(firstIndex: 6, count: 1, bytes: 50, [new TermStart(2, 6)], configs: []);

        Assert.Equal(new LogPosition(2, 6), _log.LastPosition);
        Assert.Equal(1, _log.Terms.TermAt(5));
        Assert.Equal(6, _log.LastIndexOfMessage(3, maxBytes: 10_000));
        Assert.Throws<InvariantViolationException>(
            () => _log.Append(firstIndex: 8, count: 1, bytes: 50, terms: [], configs: []));
    }
}
