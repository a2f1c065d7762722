namespace KvStore.Search;

/// <summary>
/// Search on one node. It writes the rows of the indexes, and has what the node keeps in memory beside them: the
/// copies of vectors, and the cursors of aggregations. Thread-safe.
/// </summary>
/// <param name="store">The node's visible state.</param>
public sealed class SearchEngine(KeySource store, TimeProvider time) : IIndexer, IIndexBuilder
{
    /// <summary>How much of the build of an index one transaction does.</summary>
    public IndexBuildLimits BuildLimits { get; init; } = new();

    internal VectorCopies Vectors { get; } = new(store, time);

    internal Cursors Cursors { get; } = new(time);

    /// <inheritdoc/>
    public bool Update(Transaction txn, StoredIndex index, ReadOnlyMemory<byte> key, bool mayHaveStoredRows) =>
        IndexWriter.Update(txn, index, key, mayHaveStoredRows);

    /// <summary>Frees idle cursors, and the vectors of deleted indexes. One thread must call it now and then.</summary>
    /// <returns>Whether <see cref="LinkVectors"/> has something to do.</returns>
    public bool Tidy()
    {
        Cursors.RemoveIdle(id => store.Catalog.Indexes.Any(index => index.Id == id));
        return Vectors.Tidy();
    }

    /// <summary>
    /// Links new vectors into their graphs, for a few seconds at most, and never together with <see cref="Tidy"/>. That
    /// only makes queries faster: they compare with each vector that is not linked yet.
    /// </summary>
    public void LinkVectors(CancellationToken cancellationToken) => Vectors.Link(cancellationToken);

    internal static SearchEngine Of(Transaction txn) => (SearchEngine)txn.Source.Indexer!;
}
