namespace KvStore.Storage;

/// <summary>The trees of one search index in a transaction.</summary>
public sealed class IndexRows
{
    private readonly Transaction _txn;
    private readonly StoredIndex _index;
    private readonly OrderedRows?[]? _scratch; // Null if the writes go into the transaction's entry.

    private IndexRows(Transaction txn, StoredIndex index, long? version)
    {
        _txn = txn;
        _index = index;
        _scratch = version is null ? null : new OrderedRows?[index.TreePrefixes.Length];
        Version = version ?? 0;
    }

    /// <summary>For a query: the log index as of which it reads.</summary>
    public long Version { get; }

    /// <summary>Returns one of the trees.</summary>
    public OrderedRows this[IndexTree tree] => _scratch is null
        ? _txn.OpenIndexTree(GetId(tree))
        : _scratch[(int)tree] ??= CreateScratch(tree);

    /// <summary>Opens an index to update it for a key that the transaction has already read.</summary>
    /// <remarks>
    /// The trees do not join the read set, so writers of different keys do not conflict. A key's rows change only with
    /// the key, which stands for them, or with a step of the build, which also writes the progress.
    /// </remarks>
    public static IndexRows OpenForWriting(Transaction txn, StoredIndex index)
    {
        var rows = new IndexRows(txn, index, version: null);
        if (index.IsBuilding)
        {
            txn.AddToReadSet(rows.GetId(IndexTree.Progress));
        }

        return rows;
    }

    /// <summary>
    /// Opens an index for a query, with the transaction's own writes. Writes to the result are seen only through it.
    /// </summary>
    public static IndexRows OpenForQuery(Transaction txn, StoredIndex index)
    {
        txn.UpdateIndexes();
        txn.Source.OnKeyRead();
        foreach (var prefix in index.TreePrefixes)
        {
            txn.AddToReadSet(new TreeId(prefix));
        }

        return new IndexRows(txn, index, txn.ObserveKeyspace().Position.Index);
    }

    /// <summary>Opens, in the same way, the other indexes that cover a key.</summary>
    public IEnumerable<IndexRows> OpenOthers(ReadOnlyMemory<byte> key) => _txn.Catalog.Indexes
        .Where(other => other.Id != _index.Id && other.Covers(_index.Namespace, key.Span))
        .Select(other => _scratch is null ? OpenForWriting(_txn, other) : OpenForQuery(_txn, other));

    /// <summary>For a query: opens a tree as of the <see cref="Version"/>, without any uncommitted writes.</summary>
    public OrderedRows OpenLogged(IndexTree tree) => new(_txn, GetId(tree), Version) { IsScratch = true };

    /// <summary>Returns the names of the rows in which a tree can differ from <see cref="OpenLogged"/>.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> GetUnloggedNames(IndexTree tree) =>
        this[tree].Writes.ToArray().Select(row => row.Key);

    /// <summary>Returns the journal of a tree, or null if the transaction's cache has been replaced.</summary>
    public RowJournal? GetJournal(IndexTree tree) => _txn.Cache?.GetJournal(GetId(tree));

    private TreeId GetId(IndexTree tree) => new(_index.TreePrefixes[(int)tree]);

    private OrderedRows CreateScratch(IndexTree tree)
    {
        var rows = OpenLogged(tree);
        foreach (var write in _txn.FindOpenTree(rows.Id) is { } written ? written.Writes : default)
        {
            _txn.Budget.Steps++;
            if (write.IsDeleted)
            {
                rows.Delete(write.Key);
            }
            else
            {
                rows.Put(write.Key, write.Value);
            }
        }

        return rows;
    }
}
