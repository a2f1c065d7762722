namespace KvStore.Storage.Transactions;

/// <summary>
/// The read set of a <see cref="Transaction"/>: the rows and ranges that it has read, which must be unchanged for it to
/// pass validation. During re-execution, unchanged reads are replayed from the previous attempt.
/// </summary>
/// <param name="isSingleKey">
/// Whether the transaction only reads one key. A string is read atomically, so it then needs no validation and only
/// reads of collections are recorded.
/// </param>
internal sealed class ReadSet(IKeySource source, bool isSingleKey)
{
    private List<RecordedRead> _reads = [];
    private List<RecordedRead>? _previousReads;
    private bool _hasCacheMiss; // A cache-only read missed and was reported as "no such key", so validation must fail.

    /// <summary>The <see cref="KeyChangeTracker.Sequence"/> against which the reads are validated.</summary>
    public long StartSequence { get; private set; } = source.Changes.Sequence;

    /// <summary>Starts an empty read set at the current sequence number.</summary>
    public void Begin()
    {
        StartSequence = source.Changes.Sequence;
        _hasCacheMiss = false;
        _reads.Clear();
    }

    /// <summary>
    /// Starts an empty read set that can replay the current one. The source must not change during re-execution.
    /// </summary>
    public void BeginReexecution()
    {
        _previousReads = _reads;
        _reads = [];
        _hasCacheMiss = false;
    }

    /// <summary>Returns whether every read would still give the same result. May be called on any thread.</summary>
    /// <param name="readTimeMs">The cluster time at which the reads evaluated TTLs.</param>
    public bool Validate(long readTimeMs, long nowMs)
    {
        foreach (var read in _reads)
        {
            var hasExpiredSince = read.Result.ExpiresAtMs > readTimeMs && read.Result.ExpiresAtMs <= nowMs;
            if (hasExpiredSince || !IsUnchanged(read))
            {
                return false;
            }
        }

        return !_hasCacheMiss;
    }

    /// <summary>Reads and records one row, even if it has expired.</summary>
    /// <param name="cacheOnly">Whether the read must not block on disk.</param>
    /// <exception cref="OffloadRequiredException">A cache-only read needs the disk.</exception>
    public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly)
    {
        // Consecutive reads of one key are common: a command looks for a collection and then creates it.
        if (_reads is [.., { Rows: null } last] && key.SequenceEqual(last.Key))
        {
            return last.Result;
        }

        if (Replay(key, default) is { } replayed)
        {
            return replayed.Result;
        }

        var result = source.Read(key, cacheOnly);
        if (result.IsNotCached)
        {
            if (!isSingleKey || _hasCacheMiss)
            {
                throw new OffloadRequiredException();
            }

            // An exception costs half as much as a whole GET. A single-key command finishes right away when its key is
            // missing, so it is cheaper to let it finish and then fail validation.
            _hasCacheMiss = true;
            return default;
        }

        if (!isSingleKey || result.Type != DataType.String || ElementRow.IsElementKey(key))
        {
            _reads.Add(new RecordedRead(key.ToArray(), KeyChangeTracker.HashKey(key), result));
        }

        return result;
    }

    /// <summary>Reads and records a range of a collection's elements.</summary>
    /// <param name="key">The collection's key, which is validated on behalf of the whole range.</param>
    /// <param name="maxRows">How many rows the remaining step budget allows.</param>
    /// <exception cref="OffloadRequiredException">
    /// The range has more than <paramref name="maxRows"/> rows, or a cache-only scan needs the disk.
    /// </exception>
    public List<StateRow> Scan(ReadOnlySpan<byte> key, in RowRange range, bool cacheOnly, long maxRows)
    {
        if (Replay(key, range) is { } replayed)
        {
            return replayed.Rows!;
        }

        // One row over the budget is enough to detect that it is exceeded, without reading the rest of the range.
        var limit = (int)(Math.Min(range.Limit - 1, maxRows) + 1);
        var rows = source.Scan(range with { Limit = limit }, cacheOnly);
        if (rows.Count > maxRows)
        {
            throw new OffloadRequiredException();
        }

        _reads.Add(new RecordedRead(key.ToArray(), KeyChangeTracker.HashKey(key), default, range, rows));
        return rows;
    }

    // A command repeats the same reads in the same order until one of them gives a different result, so only the read
    // at the same position of the previous attempt needs to be considered.
    private RecordedRead? Replay(ReadOnlySpan<byte> key, in RowRange range)
    {
        if (_previousReads is null || _reads.Count >= _previousReads.Count)
        {
            return null;
        }

        var previous = _previousReads[_reads.Count];
        if (!key.SequenceEqual(previous.Key) || !previous.Range.Equals(range) || !IsUnchanged(previous))
        {
            return null;
        }

        _reads.Add(previous);
        return previous;
    }

    private bool IsUnchanged(in RecordedRead read) => source.Changes.IsUnchanged(read.KeyHash, StartSequence);

    /// <summary>A point read with its <paramref name="Result"/>, or a scan with its <paramref name="Rows"/>.</summary>
    private readonly record struct RecordedRead(
        byte[] Key, int KeyHash, ReadResult Result, RowRange Range = default, List<StateRow>? Rows = null);
}
