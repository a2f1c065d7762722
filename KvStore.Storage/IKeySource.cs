namespace KvStore.Storage;

/// <summary>
/// A live, thread-safe view of the keyspace that transactions read from: either <see cref="NodeStore.Visible"/> or
/// <see cref="NodeStore.LogTail"/>.
/// </summary>
internal interface IKeySource
{
    /// <summary>Detects whether a key has changed since it was read.</summary>
    KeyChangeTracker Changes { get; }

    /// <summary>The cluster's format version, which every node can read. See <see cref="FormatVersions"/>.</summary>
    int Format { get; }

    /// <summary>Reads one row, even if it has expired.</summary>
    /// <param name="cacheOnly">
    /// True to return <see cref="ReadResult.NotCached"/> instead of blocking on a disk read.
    /// </param>
    ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly = false);

    /// <summary>Reads a range of one collection's element rows, including expired ones.</summary>
    /// <param name="cacheOnly">True to throw instead of blocking on a disk read.</param>
    /// <exception cref="OffloadRequiredException">A cache-only scan needs the disk.</exception>
    List<StateRow> Scan(in RowRange range, bool cacheOnly = false);

    /// <summary>
    /// Enumerates the top-level keys at or after <paramref name="from"/> in byte order, including expired ones. The
    /// rows carry index, expiry and type, but may omit the value. The enumeration is not a point-in-time snapshot.
    /// </summary>
    /// <param name="cacheOnly">True to throw instead of blocking on a disk read.</param>
    /// <exception cref="OffloadRequiredException">A cache-only scan needs the disk.</exception>
    IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool cacheOnly = false);

    /// <summary>Fills a buffer with the random bytes that make a new collection's ID unique.</summary>
    void GenerateId(Span<byte> id);
}
