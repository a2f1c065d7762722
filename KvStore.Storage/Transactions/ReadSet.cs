namespace KvStore.Storage.Transactions;

/// <summary>
/// What a command has read, and so what must not change until its turn comes (the read set of optimistic concurrency
/// control). Deciding anew, it gets again from here what is as it was.
/// </summary>
/// <param name="isSingleKey">
/// Whether the command reads a single key. A string is read at once, so only a collection can change meanwhile.
/// </param>
internal sealed class ReadSet(IKeySource source, bool isSingleKey)
{
    private List<KeyRead> _reads = [];
    private List<KeyRead> _readsBefore = []; // When it decided before.
    private bool _isVoid; // Its key is on disk, and it has gone on as if there were none.

    /// <summary>The moment as of which it reads; see <see cref="KeyChangeTracker"/>.</summary>
    public long StartSequence { get; private set; } = source.Changes.Sequence;

    /// <summary>Forgets everything.</summary>
    public void Begin()
    {
        StartSequence = source.Changes.Sequence;
        _isVoid = false;
        _reads.Clear();
    }

    /// <summary>Begins anew, when nothing changes any more.</summary>
    public void BeginReexecution() => (_reads, _readsBefore, _isVoid) = ([], _reads, false);

    /// <summary>Whether everything would be read so again; any thread.</summary>
    /// <param name="thenMs">When it was read, in the cluster's time.</param>
    public bool IsCurrent(long thenMs, long nowMs)
    {
        foreach (var read in _reads)
        {
            var hasEndedSince = read.Found.ExpiresAtMs > thenMs && read.Found.ExpiresAtMs <= nowMs;
            if (hasEndedSince || !IsCurrent(read))
            {
                return false;
            }
        }

        return !_isVoid;
    }

    /// <summary>What a key holds, ended or not.</summary>
    /// <param name="cacheOnly">Whether it may not wait for the disk.</param>
    /// <exception cref="OffloadRequiredException">It would have to.</exception>
    public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly)
    {
        if (_reads is [.., { Rows: null } last] && key.SequenceEqual(last.Key))
        {
            return last.Found; // Whoever finds no collection begins one there.
        }

        if (FindBefore(key, default) is { } before)
        {
            return before.Found;
        }

        var found = source.Read(key, cacheOnly);
        if (found.IsNotCached)
        {
            // An exception costs half as much as a whole GET, which ends by itself now.
            _isVoid = isSingleKey && !_isVoid ? true : throw new OffloadRequiredException();
            return default;
        }

        if (!isSingleKey || found.Type != DataType.String || ElementRow.IsElementKey(key))
        {
            _reads.Add(new KeyRead(key.ToArray(), KeyChangeTracker.HashKey(key), found));
        }

        return found;
    }

    /// <summary>The elements of a collection in a range.</summary>
    /// <param name="key">Where the collection stands.</param>
    /// <param name="rowsMax">For how many there is time.</param>
    /// <exception cref="OffloadRequiredException">There are more, or some are on disk.</exception>
    public List<StateRow> Scan(ReadOnlySpan<byte> key, in RowRange range, bool cacheOnly, long rowsMax)
    {
        if (FindBefore(key, range) is { } before)
        {
            return before.Rows!;
        }

        var found = source.Scan(range with { Limit = (int)(Math.Min(range.Limit - 1, rowsMax) + 1) }, cacheOnly);
        if (found.Count > rowsMax)
        {
            throw new OffloadRequiredException(); // Before it reads what nobody waits for.
        }

        _reads.Add(new KeyRead(key.ToArray(), KeyChangeTracker.HashKey(key), default, range, found));
        return found;
    }

    // A command asks for the same in the same order, unless it finds something else.
    private KeyRead? FindBefore(ReadOnlySpan<byte> key, in RowRange range)
    {
        if (_reads.Count < _readsBefore.Count && _readsBefore[_reads.Count] is var before
            && key.SequenceEqual(before.Key) && before.Range.Equals(range) && IsCurrent(before))
        {
            _reads.Add(before);
            return before;
        }

        return null;
    }

    private bool IsCurrent(in KeyRead read) => source.Changes.IsUnchanged(read.Hash, StartSequence);

    private readonly record struct KeyRead(
        byte[] Key, int Hash, ReadResult Found, RowRange Range = default, List<StateRow>? Rows = null);
}
