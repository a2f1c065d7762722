using KvStore.Storage.Trees;

namespace KvStore.Storage.Transactions;

/// <content>Access to the elements of collections, and to the keyspace as a whole.</content>
public sealed partial class Transaction
{
    // Most commands open one collection, which then needs no dictionary.
    private OrderedRows? _firstCollection;
    private Dictionary<ByteString, OrderedRows>? _otherCollections;
    private Keyspace? _keyspace;

    /// <summary>The selected database's keys and their counts. The first use adds all keys to the read set.</summary>
    public Keyspace Keyspace => _keyspace ??= OpenKeyspace();

    // What the transaction has read so far means nothing after a truncation or a snapshot has replaced the cache.
    private StateCache Cache =>
        source.Cache is { } cache && cache.Identity == _reads.CacheIdentity
            ? cache
            : throw new OffloadRequiredException();

    /// <inheritdoc cref="CacheTable.Prefetch"/>
    public void Prefetch(ReadOnlySpan<int> hashes) => source.Prefetch(hashes);

    /// <summary>Opens the elements of a collection.</summary>
    /// <param name="id">An ID from the collection's metadata, or from <see cref="CreateCollectionId"/>.</param>
    /// <param name="version">
    /// The index in the <see cref="ReadResult.Position"/> of the key that holds the metadata. The elements are read as
    /// of that entry, so they match the metadata whatever is written meanwhile.
    /// </param>
    public OrderedRows OpenRows(ByteString id, long version)
    {
        if (FindOpenRows(id) is not { } rows)
        {
            return AddOpenRows(new OrderedRows(this, TreeId.OfCollection(id), version));
        }

        // The key has changed between two reads of it, so the transaction is bound to fail validation.
        return rows.IsDetached || rows.Version == version ? rows : throw new OffloadRequiredException();
    }

    /// <summary>Opens one of the collections that have no key, such as <see cref="ElementRow.UsersId"/>.</summary>
    /// <param name="ignoresAdditions">
    /// Whether only the removal of a row makes the transaction conflict. That suffices if the collection's rows are
    /// never modified, and the caller finds every row that it looks up.
    /// </param>
    public OrderedRows OpenReservedRows(ByteString id, bool ignoresAdditions = false)
    {
        var open = FindOpenRows(id);
        var tree = open?.Id ?? TreeId.OfCollection(id);
        _reads.AddTree(ignoresAdditions && source.IncludesHidden ? KeyChangeTracker.HashRemoval(tree.Hash) : tree.Hash);
        if (open is not null)
        {
            return open;
        }

        var position = Cache.GetLatestChange(tree, source.IncludesHidden);
        ReadPosition = ReadPosition.Max(position);
        return AddOpenRows(new OrderedRows(this, tree, position.Index));
    }

    /// <summary>
    /// Creates the ID of a new, empty collection from the start time and random bytes. The time comes first so that new
    /// collections sort after old ones, and RocksDB need not compact their files together.
    /// </summary>
    public ByteString CreateCollectionId()
    {
        var bytes = new byte[ElementRow.IdBytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, StartTimeMs);
        source.GenerateId(bytes.AsSpan(sizeof(long)));
        var id = UnsafeByteOperations.UnsafeWrap(bytes);
        AddOpenRows(new OrderedRows(this, TreeId.OfCollection(id), version: 0)).Detach();
        return id;
    }

    /// <summary>Opens the snapshot behind an <see cref="OrderedRows"/>.</summary>
    /// <exception cref="OffloadRequiredException">The version of a collection is too old to be read.</exception>
    internal TreeSnapshot OpenTree(TreeId id, long version)
    {
        return id.IsCollection
            ? Cache.OpenCollection(id, version, StartSequence) ?? throw new OffloadRequiredException()
            : Cache.OpenKeyspaceTree(id, version, source.IncludesHidden);
    }

    /// <summary>Loads rows from disk into a snapshot's tree and into the cache.</summary>
    /// <returns>False if the disk has moved past the snapshot.</returns>
    internal bool TryLoad(TreeId id, in TreeSnapshot snapshot, in LoadRequest request, ref RowTree tree)
    {
        var rowCount = Cache.Load(id, snapshot, StartSequence, request, IsCacheOnly, ref tree);
        Steps += rowCount ?? 0;
        return rowCount is not null;
    }

    /// <summary>Lets go of the snapshots, which can be large, and of the writes to them.</summary>
    public void CloseTrees()
    {
        _firstCollection = null;
        _otherCollections = null;
        _keyspace = null;
    }

    private Keyspace OpenKeyspace()
    {
        _reads.AddTree(KeyChangeTracker.KeyspaceHash);
        var snapshot = Cache.Entries.OpenKeyspace(source.IncludesHidden);
        Observe(snapshot.Position);
        var keyspace = new Keyspace(this, snapshot);
        if (_deletesAll)
        {
            keyspace.OnDeleteAll();
        }

        foreach (ref readonly var write in KeyWrites)
        {
            keyspace.OnWrite(write.Key, KeySummary.Of(write.Row));
        }

        return keyspace;
    }

    private IEnumerable<OrderedRows> GetOpenRows()
    {
        if (_firstCollection is null)
        {
            return [];
        }

        return _otherCollections is null ? [_firstCollection] : _otherCollections.Values.Prepend(_firstCollection);
    }

    private OrderedRows? FindOpenRows(ByteString id) =>
        _firstCollection is not null && id.Span.SequenceEqual(_firstCollection.Id.CollectionId)
            ? _firstCollection
            : _otherCollections?.GetValueOrDefault(id);

    private OrderedRows AddOpenRows(OrderedRows rows)
    {
        if (_firstCollection is null)
        {
            _firstCollection = rows;
        }
        else
        {
            _otherCollections ??= new(KeyComparer.Instance);
            _otherCollections[ByteString.CopyFrom(rows.Id.CollectionId)] = rows;
        }

        return rows;
    }
}
