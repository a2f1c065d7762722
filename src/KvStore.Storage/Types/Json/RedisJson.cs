using System.Text.Json;

namespace KvStore.Storage;

/// <summary>
/// A JSON document in a transaction. Its <see cref="JsonItem"/>s change only in memory until <see cref="Save"/>, so a
/// command that fails halfway has written nothing. <see cref="JsonParts"/> describes the rows.
/// </summary>
public sealed class RedisJson
{
    // Estimates of the time for one item, and for scanning or copying one byte.
    private const int NanosecondsPerItem = 40;
    private const int NanosecondsPerByte = 1;
    private const int NanosecondsPerStep = 1_000;

    private readonly StoredCollection _collection;
    private long _nanoseconds;
    private long _addedBytes;

    private RedisJson(StoredCollection collection, ReadOnlyMemory<byte> root, bool isNew)
    {
        _collection = collection;
        Parts = new JsonParts(collection);
        Top = JsonItem.CreateTop(this, root, isNew);
    }

    /// <summary>The whole value.</summary>
    public JsonItem Root => Top[0];

    /// <summary>The transaction in which the document is open.</summary>
    public Transaction Transaction => _collection.Transaction;

    /// <summary>An array without brackets that holds the root, so that a long string can be a part too.</summary>
    internal JsonItem Top { get; private set; }

    internal JsonParts Parts { get; }

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisJson? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.Json) is { } collection
            ? Open(collection)
            : null;

    /// <summary>Opens the document that a key has been found to hold.</summary>
    public static RedisJson Open(StoredCollection collection) =>
        new(collection, collection.Metadata.JsonRoot.Memory, isNew: false);

    /// <summary>Creates a document that replaces the key's current value when it is saved.</summary>
    /// <param name="expiresAtMs">The key's expiry in cluster time, or 0 for no TTL.</param>
    public static RedisJson Create(Transaction txn, ReadOnlyMemory<byte> key, JsonText value, long expiresAtMs = 0) =>
        new(StoredCollection.Create(txn, key, ValueKind.Json, expiresAtMs), value.Bytes, isNew: true);

    /// <summary>Returns the whole text of a document outside a transaction.</summary>
    public static ReadOnlyMemory<byte> Read(CollectionView document)
    {
        var parts = document.Scan([]).ToDictionary(row => JsonParts.GetNumber(row.Key.Span), row => row.Value);
        var output = new ArrayBufferWriter<byte>(Math.Clamp(document.Metadata.StringBytes, 1, Limits.MaxValueBytes));
        JsonParts.Expand(document.Metadata.JsonRoot.Span, number => parts[number], output);
        return output.WrittenMemory;
    }

    /// <summary>Returns the whole text, without looking at its structure.</summary>
    public ReadOnlyMemory<byte> Read() => Top.ToText(_collection.Metadata.StringBytes);

    /// <summary>Returns a range of the stored text, for which no later part is read.</summary>
    public ReadOnlyMemory<byte> Read(int offset, int length)
    {
        Transaction.Budget.RequireDedicatedThreadIfLarge(offset + length);
        var output = new ArrayBufferWriter<byte>();
        JsonParts.Expand(_collection.Metadata.JsonRoot.Span, Parts.Read, output, offset + length);
        return output.WrittenMemory.Slice(offset, length);
    }

    /// <summary>Replaces the whole value. Earlier items no longer belong to the document.</summary>
    public void SetRoot(JsonText value)
    {
        Parts.Clear();
        Top = JsonItem.CreateTop(this, value.Bytes, isChanged: true);
    }

    /// <summary>Writes the changes, if any. This instance must not be used afterwards.</summary>
    /// <param name="eventName">The keyspace event for a change; null for none.</param>
    /// <exception cref="JsonException">The document is too large. Nothing has been written.</exception>
    /// <exception cref="ExecutionAbortedException">A node that gets the document could not read it.</exception>
    public void Save(string? eventName)
    {
        if (!Top.IsChanged)
        {
            return;
        }

        Parts.Save(Top.Store());
        if (eventName is not null)
        {
            _collection.Notify(eventName);
        }

        _collection.Save();
    }

    /// <summary>Counts work toward the transaction's time, and memory toward its limit on reading.</summary>
    /// <param name="items">The values that are visited or created.</param>
    /// <param name="bytes">The text that is scanned or copied.</param>
    /// <param name="memoryBytes">What is allocated for that.</param>
    /// <exception cref="ExecutionAbortedException">The limit is exceeded.</exception>
    public void Charge(long items = 0, long bytes = 0, long memoryBytes = 0)
    {
        var txn = Transaction;
        _nanoseconds += (items * NanosecondsPerItem) + (bytes * NanosecondsPerByte);
        if (_nanoseconds >= NanosecondsPerStep)
        {
            txn.Budget.Steps += _nanoseconds / NanosecondsPerStep;
            _nanoseconds %= NanosecondsPerStep;
        }

        txn.Budget.RemainingReadBytes -= memoryBytes;
        ThrowIfTooLarge(txn);
    }

    // Beyond a limit, rows read as missing. The caller replaces the message with one that names the limit.
    internal static void ThrowIfTooLarge(Transaction txn)
    {
        if (txn.Budget.IsTooLarge)
        {
            throw new ExecutionAbortedException("ERR the command reads too much");
        }
    }

    internal static void ThrowIfTooLong(long bytes)
    {
        if (bytes > Limits.MaxValueBytes)
        {
            throw new JsonException(
                $"the document is too large: {bytes} bytes or more, and the limit is {Limits.MaxValueBytes}");
        }
    }

    /// <summary>Counts text that is put into the document, which a path can repeat any number of times.</summary>
    internal void CountAdded(long bytes)
    {
        _addedBytes += bytes;
        ThrowIfTooLong(_addedBytes);
        Charge(items: 1, bytes);
    }
}
