namespace KvStore.Storage;

/// <summary>Where commands read: what a node shows, or the end of its log; any thread.</summary>
internal interface IKeySource
{
    /// <summary>Tells whether what was read has changed since.</summary>
    KeyChangeTracker Changes { get; }

    /// <inheritdoc cref="HardState" path="/param[@name='Format']"/>
    int Format { get; }

    /// <summary>What a key holds, ended or not.</summary>
    /// <param name="cacheOnly">Whether not to read the disk, since others wait for this thread, but to say so.</param>
    ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly = false);

    /// <summary>The elements of a collection in a range.</summary>
    /// <exception cref="OffloadRequiredException">They are not all in memory, and had to be.</exception>
    List<StateRow> Scan(in RowRange range, bool cacheOnly = false);

    /// <summary>
    /// The keys from one on, in the order of their bytes, ended ones too, and what stands with them, but not their
    /// whole values. Others may come and go while they are read.
    /// </summary>
    /// <inheritdoc cref="Scan"/>
    IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool cacheOnly = false);

    /// <summary>Makes a number for a new collection that no other has ever had.</summary>
    void GenerateId(Span<byte> id);
}

/// <summary>
/// What is asked for takes longer than others can wait for this thread: many steps, or a look at the disk. It can begin
/// anew on another.
/// </summary>
internal sealed class OffloadRequiredException() : OperationCanceledException("The command takes too long here.");
