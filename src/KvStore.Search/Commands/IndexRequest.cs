namespace KvStore.Search;

/// <summary>What the search commands share: the index that a request names, and the user's access to it.</summary>
internal static class IndexRequest
{
    /// <summary>The libraries look for either half of this text.</summary>
    public const string UnknownIndex = "Unknown index name: no such index";

    /// <summary>Returns the indexes of the selected database.</summary>
    public static IEnumerable<StoredIndex> GetIndexes(this Transaction txn)
    {
        txn.ObserveCatalog();
        txn.Budget.Steps += txn.Catalog.Indexes.Length / 64;
        return txn.Catalog.Indexes.Where(index => index.Namespace == txn.Namespace);
    }

    /// <summary>Returns the index with a name or an alias, or null if there is none.</summary>
    public static StoredIndex? FindIndex(this Transaction txn, ReadOnlyMemory<byte> name)
    {
        var wanted = UnsafeByteOperations.UnsafeWrap(name);
        return txn.GetIndexes().FirstOrDefault(index => index.Name == wanted || index.Aliases.Contains(wanted));
    }

    public static StoredIndex GetIndex(this Transaction txn, ReadOnlyMemory<byte> name, string error = UnknownIndex) =>
        txn.FindIndex(name) ?? throw new CommandException(error);

    /// <summary>Returns whether the client has an access to all keys that an index can cover.</summary>
    public static bool CanAccess(this Transaction txn, Arguments request, StoredIndex index, KeyAccess access) =>
        ISearchCaller.Require(txn) is var caller
        && index.Prefixes.All(prefix => caller.CanAccessPrefix(request, prefix.Memory, access, txn));

    /// <summary>Starts a query. It finds only keys that the client may read.</summary>
    public static (QueryContext Context, QueryOptions Options) StartQuery(Transaction txn, Arguments request)
    {
        var index = txn.GetIndex(request[1]);
        var context = new QueryContext(txn, index);
        var options = new QueryOptions(context);
        context.ThrowIfUnbuilt();
        if (!txn.CanAccess(request, index, KeyAccess.Read))
        {
            var mayRead = ISearchCaller.Require(txn).CreateKeyFilter(request, txn);
            options.Filters.Add(new TestMatcher(context, candidate =>
            {
                context.Meter.Charge(200);
                return mayRead(candidate.Key);
            }));
        }

        return (context, options);
    }

    /// <summary>Returns the reply of a search or an aggregation in RESP3.</summary>
    public static Reply CreateResultMap(long total, Reply[] results) => Reply.Map(
        Names.Attributes,
        Array.Empty<Reply>(),
        Names.Format,
        Names.String,
        Names.Results,
        results,
        Names.TotalResults,
        total,
        Names.Warning,
        Array.Empty<Reply>());

    /// <summary>The names in that reply.</summary>
    public static class Names
    {
        public static readonly Reply Attributes = Reply.Status("attributes");
        public static readonly Reply Format = Reply.Status("format");
        public static readonly Reply String = Reply.Status("STRING");
        public static readonly Reply Results = Reply.Status("results");
        public static readonly Reply TotalResults = Reply.Status("total_results");
        public static readonly Reply Warning = Reply.Status("warning");
        public static readonly Reply Id = Reply.Status("id");
        public static readonly Reply Score = Reply.Status("score");
        public static readonly Reply SortKey = Reply.Status("sortkey");
        public static readonly Reply ExtraAttributes = Reply.Status("extra_attributes");
        public static readonly Reply Values = Reply.Status("values");
    }
}
