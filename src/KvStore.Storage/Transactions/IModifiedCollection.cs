namespace KvStore.Storage;

/// <summary>
/// A collection whose metadata row is out of date. The metadata changes with every element, so it is kept in memory
/// during a command and written once, by <see cref="Transaction.SaveCollections"/>.
/// </summary>
internal interface IModifiedCollection
{
    /// <summary>Writes the collection's metadata row to the transaction, unless it is already up to date.</summary>
    void Save();
}
