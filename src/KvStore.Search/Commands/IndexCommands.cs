using KvStore.Raft;

namespace KvStore.Search;

/// <summary>The commands that create, change and delete indexes and their aliases.</summary>
internal static class IndexCommands
{
    // Every write of a key looks at all indexes, and every node decodes them whenever the catalog changes.
    private const int MaxIndexes = 500; // Even the longest key must be deleted from all in one write.
    private const int MaxPrefixes = 4_000;
    private const int MaxDefinitionBytes = 1 << 20;

    /// <summary><c>FT.CREATE index [ON HASH | JSON] [PREFIX count prefix …] … SCHEMA field type …</c></summary>
    public static Reply Create(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(
            txn.Source.Format < FormatVersions.Search,
            "ERR Search indexes need all nodes to be upgraded first. Nothing was changed.");
        CommandException.ThrowIf(
            txn.Catalog.Slots is not null || txn.Catalog.AllowsSharding,
            "ERR A cluster with shards cannot have a search index, because a query would see one shard's keys only");
        CommandException.ThrowIf(txn.FindIndex(request[1]) is not null, "Index already exists");
        var index = new StoredIndex
        {
            Name = ByteString.CopyFrom(request[1].Span),
            Namespace = txn.Namespace,
            Id = txn.CreateIndexId(),
        };
        var schema = AddArguments(txn, index, new ArgumentReader(request, 2));
        index.Type = schema.Type;
        index.Prefixes.AddRange(schema.Prefixes.Select(prefix => ByteString.CopyFrom(prefix.Span)));
        Build(txn, request, index, schema.SkipsInitialScan);
        return Reply.Ok;
    }

    /// <summary><c>FT.ALTER index [SKIPINITIALSCAN] SCHEMA ADD field [AS name] type …</c></summary>
    public static Reply Alter(Transaction txn, Arguments request)
    {
        var index = txn.GetIndex(request[1]).Clone();
        var reader = new ArgumentReader(request, 2);
        var skipsInitialScan = reader.TryRead("SKIPINITIALSCAN");
        CommandException.ThrowIf(
            !reader.TryRead("SCHEMA") || !reader.TryRead("ADD") || !reader.HasMore,
            "ALTER must be followed by SCHEMA ADD and the new fields");

        // The arguments are stored as one list, in which SORTABLE, for example, would change the last field.
        CommandException.ThrowIf(
            !reader.IsFieldNext(), $"Field `{reader.PeekKeyword(offset: 0)}` does not have a supported type");
        AddArguments(txn, index, reader);
        Build(txn, request, index, skipsInitialScan && !index.IsBuilding);
        return Reply.Ok;
    }

    /// <summary><c>FT.DROPINDEX index [DD]</c></summary>
    public static Reply Drop(Transaction txn, Arguments request)
    {
        var index = txn.GetIndex(request[1], "Unknown Index name");
        var reader = new ArgumentReader(request, 2);
        var deletesDocuments = reader.TryRead("DD");
        if (reader.HasMore)
        {
            throw ArgumentReader.Refuse(reader.ReadKeyword());
        }

        ThrowIfDenied(txn, request, index, deletesDocuments ? KeyAccess.Write : KeyAccess.Read);
        var keys = new List<ReadOnlyMemory<byte>>();
        if (deletesDocuments)
        {
            var context = new QueryContext(txn, index);
            context.ThrowIfUnbuilt();
            foreach (var document in PostingMatcher.All(context).Enumerate())
            {
                context.Meter.Retain(Meter.ItemBytes + document.Key.Length);
                keys.Add(document.Key);
            }
        }

        txn.DropIndexes(listed => listed.Id == index.Id);
        keys.ForEach(key => txn.Delete(key));
        return Reply.Ok;
    }

    /// <summary><c>FT._LIST</c></summary>
    public static Reply List(Transaction txn, Arguments request) =>
        Reply.Set([.. txn.GetIndexes().Select(index => (Reply)index.Name.Memory)]);

    /// <summary><c>FT.ALIASADD alias index</c></summary>
    public static Reply AddAlias(Transaction txn, Arguments request)
    {
        var index = txn.GetIndex(request[2]).Clone();
        CommandException.ThrowIf(txn.FindIndex(request[1]) is not null, "Alias already exists");
        index.Aliases.Add(ByteString.CopyFrom(request[1].Span));
        Check(txn, request, index);
        txn.PutIndex(index);
        return Reply.Ok;
    }

    /// <summary><c>FT.ALIASUPDATE alias index</c></summary>
    public static Reply UpdateAlias(Transaction txn, Arguments request)
    {
        var target = txn.GetIndex(request[2]);
        ThrowIfDenied(txn, request, target, KeyAccess.Read);
        var current = txn.FindIndex(request[1]);
        if (current == target && !target.Name.Span.SequenceEqual(request[1].Span))
        {
            return Reply.Ok;
        }

        if (current is not null && !current.Name.Span.SequenceEqual(request[1].Span))
        {
            DeleteAlias(txn, request);
        }

        return AddAlias(txn, request);
    }

    /// <summary><c>FT.ALIASDEL alias</c></summary>
    public static Reply DeleteAlias(Transaction txn, Arguments request)
    {
        const string Error = "Alias does not exist";
        var index = txn.GetIndex(request[1], Error).Clone();
        CommandException.ThrowIf(!index.Aliases.Remove(ByteString.CopyFrom(request[1].Span)), Error);
        ThrowIfDenied(txn, request, index, KeyAccess.Read);
        txn.PutIndex(index);
        return Reply.Ok;
    }

    private static IndexSchema AddArguments(Transaction txn, StoredIndex index, ArgumentReader reader)
    {
        index.Arguments.AddRange(reader.ReadRest().Select(argument => ByteString.CopyFrom(argument.Span)));
        var bytes = index.CalculateSize();
        CommandException.ThrowIfOverLimit("ERR the index's definition is too large", bytes, MaxDefinitionBytes);
        txn.Budget.Steps += bytes / 16;
        return index.GetSchema();
    }

    private static void Build(Transaction txn, Arguments request, StoredIndex index, bool skipsInitialScan)
    {
        Check(txn, request, index);
        txn.Growth.HasAddedCode = true;
        if (skipsInitialScan)
        {
            index.BuiltFields = index.GetSchema().Fields.Count;
            txn.PutIndex(index);
        }
        else
        {
            IndexBuild.Start(txn, index);
        }
    }

    // Checks that the client may put an index into the catalog, and that there is room for it.
    private static void Check(Transaction txn, Arguments request, StoredIndex index)
    {
        ThrowIfDenied(txn, request, index, KeyAccess.Read);
        var all = txn.Catalog.Indexes.Where(other => other.Id != index.Id).Append(index).ToList();
        CommandException.ThrowIfOverLimit("ERR there are too many indexes", all.Count, MaxIndexes, "indexes");
        CommandException.ThrowIfOverLimit(
            "ERR the indexes have too many prefixes", all.Sum(each => each.Prefixes.Count), MaxPrefixes, "prefixes");
        CommandException.ThrowIfOverLimit(
            "ERR the indexes' definitions are too large", all.Sum(each => each.CalculateSize()), MaxDefinitionBytes);
    }

    private static void ThrowIfDenied(Transaction txn, Arguments request, StoredIndex index, KeyAccess access) =>
        CommandException.ThrowIf(
            !txn.CanAccess(request, index, access),
            "NOPERM User does not have the required permissions for all keys with the prefixes of the index");
}
