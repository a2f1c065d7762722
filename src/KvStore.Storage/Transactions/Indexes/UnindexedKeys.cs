using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The keys that a <see cref="Transaction"/> has written, and whose rows in search indexes it has yet to write. Every
/// change of a value writes its key's row, so every one passes through here. A mutable structure.
/// </summary>
internal struct UnindexedKeys
{
    private const int PrefixesPerStep = 64;

    private HashSet<ReadOnlyMemory<byte>>? _storedKeys;

    public readonly bool IsEmpty => _storedKeys is null;

    /// <summary>Notes a write to a key, if any index covers it.</summary>
    public void Add(Transaction txn, ReadOnlyMemory<byte> storedKey)
    {
        var ns = StoredKey.GetNamespace(storedKey.Span);
        var key = StoredKey.Decode(storedKey).Span;
        txn.Budget.Steps += txn.Catalog.IndexPrefixCount / PrefixesPerStep;
        foreach (var index in txn.Catalog.Indexes)
        {
            if (index.Covers(ns, key))
            {
                _storedKeys ??= new(KeyComparer.Instance);
                _storedKeys.Add(storedKey);
                return;
            }
        }
    }

    /// <summary>Has the indexer write the rows of the keys, and forgets them.</summary>
    public void Flush(Transaction txn, in EntryBuilder writes)
    {
        var indexer = txn.Source.Indexer as IIndexer
            ?? throw new InvalidOperationException("A key in a search index was written without an indexer.");
        var storedKeys = _storedKeys!;
        _storedKeys = null;
        foreach (var storedKey in storedKeys)
        {
            var key = StoredKey.Decode(storedKey);
            writes.TryFind(storedKey.Span, out var write);
            txn.SelectNamespace(StoredKey.GetNamespace(storedKey.Span));
            List<StoredIndex>? crowdedOut = null;
            foreach (var index in txn.Catalog.Indexes)
            {
                if (index.Covers(txn.Namespace, key.Span) && !Update(index))
                {
                    (crowdedOut ??= []).Add(index);
                }
            }

            // The update of a later index can have made room.
            foreach (var index in CollectionsMarshal.AsSpan(crowdedOut))
            {
                Update(index);
            }

            bool Update(StoredIndex index) => txn.Budget.IsTooLarge
                || indexer.Update(txn, index, key, mayHaveStoredRows: write.Replaced.Type == index.Type);
        }
    }
}
