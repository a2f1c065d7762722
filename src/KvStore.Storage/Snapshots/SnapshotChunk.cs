namespace KvStore.Storage;

public sealed partial class SnapshotChunk
{
    /// <summary>Returns the terms of the log up to the snapshot. Only the first chunk of a backup has them.</summary>
    public LogTerms GetTerms() =>
        LogTerms.From(Terms.Chunk(2).Select(pair => new TermStart(pair[0], pair[1]))).Truncate(Index);
}
