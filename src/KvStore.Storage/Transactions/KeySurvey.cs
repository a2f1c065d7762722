namespace KvStore.Storage;

/// <summary>
/// Reads the types and sizes of a database's keys, a page at a time. It goes through the disk in storage order, and so
/// neither displaces what is cached nor counts as a use of a key.
/// </summary>
public static class KeySurvey
{
    private const int PageKeys = 20_000;
    private const int PageBytes = 16 << 20;

    /// <summary>Describes the next live keys of the selected database, in no order.</summary>
    /// <param name="txn">A transaction that only reads. It is interrupted until it has a pinned state.</param>
    /// <param name="start">The <c>Next</c> of the previous page; null for the first page.</param>
    /// <returns>The keys, and where the next page starts, which is null after the last.</returns>
    /// <exception cref="ExecutionAbortedException">The transaction belongs to a command that may write.</exception>
    public static (List<KeyHeader> Keys, byte[]? Next) ReadPage(Transaction txn, byte[]? start)
    {
        txn.Budget.RequireDedicatedThreadIfLarge(PageBytes);
        var pinned = txn.Pinned ?? throw new ExecutionAbortedException(
            "ERR The sizes of all keys cannot be read in a transaction or a script that may write.");
        var range = StoredKey.GetRange(txn.Namespace);
        if (start is not null)
        {
            range = range with { Start = StoredKey.GetRange(txn.Namespace, prefix: start).Start };
        }

        List<KeyHeader> keys = [];
        List<ReadOnlyMemory<byte>> unread = [];
        var next = pinned.ReadKeyHeaders(range, PageKeys, PageBytes, keys, unread);
        KeyHeader.LookUp(txn.Source, unread, keys);
        txn.Budget.Steps += keys.Count;
        keys.RemoveAll(key => txn.Catalog.IsForeignStored(key.Key) || txn.Clock.HasExpired(key.ExpiresAtMs));
        return (keys, next is null ? null : StoredKey.Decode(next).ToArray());
    }
}
