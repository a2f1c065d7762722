namespace KvStore.Storage;

/// <summary>A Redis data type in a transaction, which lays out its elements as the rows of a collection.</summary>
public abstract class RedisCollection(StoredCollection collection)
{
    /// <summary>The underlying rows and metadata, which include expired hash fields.</summary>
    public StoredCollection Collection => collection;

    /// <summary>The number of elements.</summary>
    public virtual long Count => collection.Count;

    /// <summary>The transaction in which the collection is open.</summary>
    public Transaction Transaction => collection.Transaction;

    private protected CollectionMetadata Metadata => collection.Metadata;
}
