namespace KvStore.Storage.Transactions;

/// <content>
/// Numbered databases. Every key that a transaction is given belongs to the selected database, and is translated into a
/// <see cref="StoredKey"/> here.
/// </content>
public sealed partial class Transaction
{
    private DatabaseCatalog _startCatalog = DatabaseCatalog.Initial;
    private byte[] _storedKeyBuffer = [];
    private int? _flushedDatabase; // Meaningful only while _deletesAll is set.

    /// <summary>The catalog at the start of the transaction, with the transaction's own changes.</summary>
    public DatabaseCatalog Catalog { get; private set; } = DatabaseCatalog.Initial;

    /// <summary>The selected database. <see cref="Begin"/> selects database 0.</summary>
    public int Database { get; private set; }

    /// <summary>The namespace that holds the selected keys.</summary>
    public int Namespace { get; private set; }

    /// <summary>
    /// The position of the entry that last gave the selected database another namespace; <c>default</c> if none has.
    /// Valid only while the transaction has not changed the catalog.
    /// </summary>
    public LogPosition AssignedPosition =>
        Catalog.GetAssignedIndex(Database) is > 0 and var index
            ? source.Cache.Entries.GetPosition(Catalog, index)
            : default;

    // The catalog changes so rarely that every transaction simply conflicts with a change.
    private bool IsCatalogCurrent => source.Catalog == _startCatalog;

    /// <summary>Selects the database to which later reads and writes refer.</summary>
    /// <param name="database">A number below <see cref="DatabaseCatalog.DatabaseCount"/>.</param>
    public void Select(int database)
    {
        SelectNamespace(Catalog.GetNamespace(database));
        Database = database;
    }

    /// <summary>
    /// Selects a namespace, even an abandoned one, for the sweep. <see cref="Database"/> is unchanged.
    /// </summary>
    public void SelectNamespace(int ns)
    {
        if (ns != Namespace)
        {
            SaveCollections(); // Their keys belong to the previous namespace.
            Namespace = ns;
        }
    }

    /// <summary>Exchanges the keys of two databases, in constant time.</summary>
    public void SwapDatabases(int first, int second)
    {
        if (first != second)
        {
            PutCatalog(Catalog.Swap(first, second));
        }
    }

    /// <summary>Deletes every key of the selected database, in constant time.</summary>
    public void ClearDatabase()
    {
        // Range deletions are much cheaper than sweeping an abandoned namespace, but cannot tell the databases apart.
        if (Keyspace.Namespaces.All(ns => ns == Namespace || Catalog.FindDatabase(ns) is null))
        {
            // After earlier writes, another database may be empty only because this transaction has emptied it.
            var isFirstWrite = WriteCount == 0;
            DeleteAll();
            _flushedDatabase = isFirstWrite ? Database : null;
        }
        else if (Keyspace.RowCount > 0)
        {
            PutCatalog(Catalog.Clear(Database));
        }
    }

    private void BeginDatabases()
    {
        _startCatalog = source.Catalog;
        Catalog = _startCatalog;
        Database = 0;
        Namespace = Catalog.GetNamespace(0);
    }

    private void PutCatalog(DatabaseCatalog catalog)
    {
        OpenReservedRows(ElementRow.CatalogId).Put(key: default, catalog.Encode());
        Catalog = catalog;
        Select(Database);
    }

    // What a key holds also depends on the catalog, so the read is no older than the catalog's entry.
    private void Observe(LogPosition position)
    {
        ReadPosition = ReadPosition.Max(position);
        if (_startCatalog.Index > ReadPosition.Index)
        {
            ReadPosition = source.Cache.Entries.GetPosition(_startCatalog, _startCatalog.Index);
        }
    }

    // The result is valid until the next call.
    private ReadOnlySpan<byte> ToStoredKey(ReadOnlySpan<byte> key)
    {
        if (StoredKey.IsVerbatim(Namespace, key))
        {
            return key;
        }

        if (_storedKeyBuffer.Length < StoredKey.MaxPrefixBytes + key.Length)
        {
            _storedKeyBuffer = new byte[StoredKey.MaxPrefixBytes + key.Length];
        }

        return StoredKey.Encode(Namespace, key, _storedKeyBuffer);
    }
}
