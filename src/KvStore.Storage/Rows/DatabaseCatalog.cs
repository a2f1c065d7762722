using System.Collections.Immutable;

namespace KvStore.Storage;

/// <summary>
/// Maps each numbered database to the <i>namespace</i>, a range of <see cref="StoredKey"/>s, that holds its keys. The
/// indirection lets <c>SWAPDB</c> and <c>FLUSHDB</c> take constant time. Immutable.
/// </summary>
/// <remarks>
/// The catalog is one row of the state machine, so snapshots and backups include it. Until that row is written,
/// database n is in namespace n. A flushed database gets a namespace that has never been used, and the keys of its
/// abandoned namespace are deleted in the background by active expiration.
/// The catalog also holds <see cref="KeyspaceEvents"/>, <see cref="Eviction"/>, <see cref="Slots"/>, the
/// <see cref="Clock"/> and the <see cref="Indexes"/>, because every transaction has it at hand and validates it.
/// </remarks>
public sealed class DatabaseCatalog
{
    /// <summary>The number of databases, as in Redis's default configuration.</summary>
    public const int DatabaseCount = 16;

    /// <summary>The catalog of a store in which no database has been swapped or flushed.</summary>
    internal static readonly DatabaseCatalog Initial = new(
        new StoredCatalog
        {
            Databases = { Enumerable.Range(0, DatabaseCount).Select(ns => new StoredDatabase { Namespace = ns }) },
            NextNamespace = DatabaseCount,
        },
        index: 0);

    /// <summary>The key of the catalog's row: the only element of <see cref="ElementRow.CatalogId"/>.</summary>
    internal static readonly byte[] RowKey = ElementRow.CreateKey(ElementRow.CatalogId.Span, element: default);

    // A transaction does not know its log index, so this value stands for the index of the row that contains it.
    private const long OwnIndex = -1;

    // The backups record the steps for themselves. They need the earlier ones only if they have been down for a while.
    private const int MaxClockSteps = 32;

    private readonly StoredCatalog _stored;

    private DatabaseCatalog(StoredCatalog stored, long index)
    {
        _stored = stored;
        Index = index;
        KeyspaceEvents = stored.HasKeyspaceEvents ? (KeyspaceEventFlags)stored.KeyspaceEvents : null;
        Eviction = EvictionSettings.Decode(stored.Eviction);
        Slots = stored.Slots is null ? null : SlotMap.Decode(stored.Slots);
        Indexes = [.. stored.Indexes];
        IndexPrefixCount = stored.Indexes.Sum(listed => listed.Prefixes.Count);
        Clock = new([.. stored.ClockSteps.Select(step => new ClockStep(step.AtMs, step.OffsetMs))]);
    }

    /// <summary>The log index of the entry that wrote the catalog, or 0 if no entry has.</summary>
    public long Index { get; }

    /// <summary>The term of that entry, or 0 if the catalog was read from the state machine.</summary>
    internal long Term { get; private init; }

    /// <summary>The cluster's <c>notify-keyspace-events</c>, or null if no client has set it.</summary>
    public KeyspaceEventFlags? KeyspaceEvents { get; }

    /// <summary>What clients have set of the limits and policies. They stay with the databases' numbers.</summary>
    public EvictionSettings Eviction { get; }

    /// <summary>The other parameters of <c>CONFIG SET</c> that clients have set for all nodes, by name.</summary>
    public IReadOnlyDictionary<string, string> Parameters => _stored.Parameters;

    /// <summary>The owners of the hash slots; null unless the store is a shard.</summary>
    public SlotMap? Slots { get; }

    /// <summary>Converts between cluster time and Unix time. It has the latest steps of the wall clocks.</summary>
    public ClockSteps Clock { get; }

    /// <summary>The search indexes of all databases. They must not be modified.</summary>
    public ImmutableArray<StoredIndex> Indexes { get; }

    /// <summary>The number of their prefixes, with each of which a written key is compared.</summary>
    internal int IndexPrefixCount { get; }

    /// <summary>Whether the operator has agreed that the store becomes the first shard, with its keys.</summary>
    public bool AllowsSharding => _stored.AllowsSharding;

    /// <summary>Whether the entry that wrote the catalog gave any database another namespace.</summary>
    internal bool HasNewAssignments => _stored.Databases.Any(database => database.AssignedIndex == Index);

    /// <summary>Whether each database has a namespace of its own, which no later flush can assign again.</summary>
    internal bool IsValid => _stored.Databases.Count == DatabaseCount
        && _stored.Databases.DistinctBy(database => database.Namespace).Count() == DatabaseCount
        && _stored.Databases.All(database => database.Namespace >= 0 && database.Namespace < _stored.NextNamespace)
        && _stored.Eviction.All(EvictionSettings.IsValid)
        && Indexes.All(index => index.IsValid)
        && (Slots is null || SlotMap.FindError(Slots.Ranges) is null);

    internal static DatabaseCatalog Decode(in StateRow row, long term = 0)
    {
        var stored = StoredCatalog.Parser.ParseFrom(row.Value.Span);
        foreach (var database in stored.Databases.Where(database => database.AssignedIndex == OwnIndex))
        {
            database.AssignedIndex = row.Index;
        }

        return new DatabaseCatalog(stored, row.Index) { Term = term };
    }

    internal byte[] Encode() => _stored.ToByteArray();

    /// <summary>Returns the namespace that holds a database's keys.</summary>
    public int GetNamespace(int database) => _stored.Databases[database].Namespace;

    /// <summary>
    /// Returns the log index of the entry that last gave a database another namespace, or 0 if none has. The writes to
    /// the namespace before that entry were not writes to this database.
    /// </summary>
    public long GetAssignedIndex(int database) => _stored.Databases[database].AssignedIndex;

    /// <summary>Returns whether the latest assignment of a database is the only one since an earlier catalog.</summary>
    /// <param name="assignedIndex">The <see cref="GetAssignedIndex"/> of that catalog.</param>
    public bool WasAssignedOnceSince(int database, long assignedIndex) =>
        _stored.Databases[database].PreviousAssignedIndex == assignedIndex;

    /// <summary>Returns the database whose keys a namespace holds, or null if the namespace is abandoned.</summary>
    public int? FindDatabase(int ns)
    {
        for (var database = 0; database < DatabaseCount; database++)
        {
            if (GetNamespace(database) == ns)
            {
                return database;
            }
        }

        return null;
    }

    /// <summary>Translates a stored key, or returns null if its namespace is abandoned.</summary>
    public DatabaseKey? Resolve(ReadOnlyMemory<byte> storedKey) =>
        FindDatabase(StoredKey.GetNamespace(storedKey.Span)) is { } database
            ? new DatabaseKey(database, StoredKey.Decode(storedKey))
            : null;

    /// <summary>Returns the stored key under which a database has a key.</summary>
    public ReadOnlyMemory<byte> ToStoredKey(DatabaseKey key) => StoredKey.Encode(GetNamespace(key.Database), key.Key);

    /// <summary>Returns whether a key that the store has is one of a slot that is coming or going.</summary>
    /// <param name="key">The key as clients name it.</param>
    public bool IsForeign(ReadOnlySpan<byte> key) => Slots is { HasForeignKeys: true } && !Slots.Owns(HashSlot.Of(key));

    /// <summary>Like <see cref="IsForeign"/>, for a <see cref="StoredKey"/>.</summary>
    internal bool IsForeignStored(ReadOnlyMemory<byte> storedKey) =>
        Slots is { HasForeignKeys: true } && !Slots.Owns(HashSlot.OfStored(storedKey.Span));

    /// <summary>Returns a catalog in which two databases have exchanged their namespaces.</summary>
    internal DatabaseCatalog Swap(int first, int second)
    {
        var stored = _stored.Clone();
        stored.Databases[first] = Assign(first, GetNamespace(second));
        stored.Databases[second] = Assign(second, GetNamespace(first));
        return new DatabaseCatalog(stored, Index);
    }

    /// <summary>Returns a catalog in which a database has a new, empty namespace.</summary>
    internal DatabaseCatalog Clear(int database)
    {
        var stored = _stored.Clone();
        stored.Databases[database] = Assign(database, stored.NextNamespace);
        stored.NextNamespace = checked(stored.NextNamespace + 1);
        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithKeyspaceEvents(KeyspaceEventFlags? flags)
    {
        var stored = _stored.Clone();
        stored.ClearKeyspaceEvents();
        if (flags is not null)
        {
            stored.KeyspaceEvents = (int)flags;
        }

        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithEviction(EvictionSettings settings)
    {
        var stored = _stored.Clone();
        stored.Eviction.Clear();
        stored.Eviction.AddRange(settings.Encode());
        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithClockStep(ClockStep step)
    {
        var stored = _stored.Clone();
        stored.ClockSteps.Add(new StoredClockStep { AtMs = step.AtMs, OffsetMs = step.OffsetMs });
        if (stored.ClockSteps.Count > MaxClockSteps)
        {
            stored.ClockSteps.RemoveAt(0);
        }

        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithParameters(IReadOnlyDictionary<string, string> changes)
    {
        var stored = _stored.Clone();
        foreach (var (name, value) in changes)
        {
            stored.Parameters[name] = value;
        }

        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithIndexes(IEnumerable<StoredIndex> indexes)
    {
        var stored = _stored.Clone();
        stored.Indexes.Clear();
        stored.Indexes.AddRange(indexes);
        return new DatabaseCatalog(stored, Index);
    }

    internal DatabaseCatalog WithSlots(SlotMap slots) =>
        new(new StoredCatalog(_stored) { Slots = slots.Encode() }, Index);

    internal DatabaseCatalog WithShardingAllowed() => new(new StoredCatalog(_stored) { AllowsSharding = true }, Index);

    private StoredDatabase Assign(int database, int ns) =>
        new() { Namespace = ns, AssignedIndex = OwnIndex, PreviousAssignedIndex = GetAssignedIndex(database) };
}
