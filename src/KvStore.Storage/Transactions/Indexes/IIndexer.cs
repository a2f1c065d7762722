namespace KvStore.Storage;

/// <summary>Derives the rows of search indexes from their keys. The store does not interpret those rows.</summary>
public interface IIndexer
{
    /// <summary>Makes an index's rows for a key of the selected namespace those of what the key now holds.</summary>
    /// <param name="mayHaveStoredRows">False if only this transaction can have written rows for the key.</param>
    /// <returns>False if the key was left out because of the size of its rows in other indexes.</returns>
    bool Update(Transaction txn, StoredIndex index, ReadOnlyMemory<byte> key, bool mayHaveStoredRows);
}
