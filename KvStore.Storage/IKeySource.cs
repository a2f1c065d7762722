namespace KvStore.Storage;

/// <summary>Where commands read: what a node shows, or the end of its log; any thread.</summary>
internal interface IKeySource
{
    /// <summary>Tells whether what was read has changed since.</summary>
    KeyChanges Changes { get; }

    /// <inheritdoc cref="SavedState" path="/param[@name='Format']"/>
    int Format { get; }

    /// <summary>What a key holds, ended or not.</summary>
    /// <param name="isInMemory">Whether not to read the disk, since others wait for this thread, but to say so.</param>
    ReadResult Read(ReadOnlySpan<byte> key, bool isInMemory = false);

    /// <summary>The elements of a collection in a range.</summary>
    /// <exception cref="TooLongException">They are not all in memory, and had to be.</exception>
    List<StateRow> Scan(in RowRange range, bool isInMemory = false);

    /// <summary>
    /// The keys from one on, in the order of their bytes, ended ones too, and what stands with them, but not their whole values. Others may
    /// come and go while they are read.
    /// </summary>
    /// <inheritdoc cref="Scan"/>
    IEnumerable<StateRow> Keys(ReadOnlyMemory<byte> from, bool isInMemory = false);

    /// <summary>Makes a number for a new collection that no other has ever had.</summary>
    void MakeId(Span<byte> id);
}

/// <summary>
/// What is asked for takes longer than others can wait for this thread: many steps, or a look at the disk. It can begin anew on another.
/// </summary>
internal sealed class TooLongException() : OperationCanceledException("The command takes too long here.");
