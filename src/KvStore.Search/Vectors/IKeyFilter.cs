namespace KvStore.Search;

/// <summary>The documents among which a search for vectors looks.</summary>
internal interface IKeyFilter
{
    /// <summary>Each of their keys, once.</summary>
    IEnumerable<ReadOnlyMemory<byte>> Keys { get; }

    /// <summary>Returns an upper bound on their number, but counts no further than a limit.</summary>
    long Estimate(long limit);

    bool Contains(ReadOnlyMemory<byte> key);
}
