using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The hash commands. Those for per-field TTLs are in <see cref="FieldExpiryCommands"/>.</summary>
internal static class HashCommands
{
    public static DataCommand[] All { get; } =
    [
        new("hget", arity: 3, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read), HGet),
        new("hmget", arity: -3, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Read), HMGet),
        new("hexists", arity: 3, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.None), HExists),
        new("hstrlen", arity: 3, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.None), HStrLen),
        new("hlen", arity: 2, ReadOnly | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.None), HLen),
        new("hkeys", arity: 2, ReadOnly, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => ReadFields(txn, request[1], withNames: true, withValues: false)),
        new("hvals", arity: 2, ReadOnly, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => ReadFields(txn, request[1], withNames: false, withValues: true)),
        new("hgetall", arity: 2, ReadOnly, AclCategories.Hash, KeySpec.One(KeyAccess.Read),
            (txn, request) => ReadFields(txn, request[1], withNames: true, withValues: true).As(ReplyKind.Map)),
        new("hscan", arity: -3, ReadOnly, AclCategories.Hash, KeySpec.One(KeyAccess.Read), HScan),
        new("hrandfield", arity: -2, ReadOnly, AclCategories.Hash, KeySpec.One(KeyAccess.Read), HRandField),
        new("hset", arity: -4, Write | DenyOom | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HSet),
        new("hmset", arity: -4, Write | DenyOom | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HMSet),
        new("hsetnx", arity: 4, Write | DenyOom | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HSetNx),
        new("hdel", arity: -3, Write | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.Write), HDel),
        new("hincrby", arity: 4, Write | DenyOom | Fast, AclCategories.Hash, KeySpec.One(KeyAccess.ReadWrite), HIncrBy),
        new("hincrbyfloat", arity: 4, Write | DenyOom | Fast, AclCategories.Hash,
            KeySpec.One(KeyAccess.ReadWrite), HIncrByFloat),
    ];

    /// <summary><c>HGET key field</c></summary>
    private static Reply HGet(Transaction txn, Arguments request) =>
        RedisHash.Find(txn, request[1])?.Get(request[2].Span);

    /// <summary><c>HMGET key field [field ...]</c></summary>
    private static Reply HMGet(Transaction txn, Arguments request)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var values = new Reply[request.Count - 2];
        for (var i = 0; i < values.Length; i++)
        {
            values[i] = hash?.Get(request[i + 2].Span);
        }

        return values;
    }

    /// <summary><c>HEXISTS key field</c></summary>
    private static Reply HExists(Transaction txn, Arguments request) => FindField(txn, request) is null ? 0 : 1;

    /// <summary><c>HSTRLEN key field</c></summary>
    private static Reply HStrLen(Transaction txn, Arguments request) => FindField(txn, request)?.Value.Length ?? 0;

    /// <summary><c>HLEN key</c></summary>
    private static Reply HLen(Transaction txn, Arguments request) => RedisHash.Find(txn, request[1])?.Count ?? 0;

    /// <summary><c>HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]</c></summary>
    private static Reply HScan(Transaction txn, Arguments request) => ScanRequest.ScanCollection(txn, request, () =>
        RedisHash.Find(txn, request[1]) is { } hash
            ? new(hash.Collection, RowPrefix: default, row => hash.Decode(row), hash.FitsListpack, () => hash.Fields())
            : null);

    /// <summary><c>HRANDFIELD key [count [WITHVALUES]]</c></summary>
    private static Reply HRandField(Transaction txn, Arguments request)
    {
        var hash = RedisHash.Find(txn, request[1]);
        var count = RandomSampling.ParseCount(request, "WITHVALUES"u8, out var withValues);
        var fields = hash is null ? [] : RandomSampling.Draw(txn, GetPopulation(hash, withValues), count ?? 1);
        if (count is null)
        {
            return fields is [var only] ? only.Key : Reply.Null;
        }

        return withValues
            ? Reply.Array(fields.SelectMany(field => new Reply[] { field.Key, field.Value })).As(ReplyKind.Pairs)
            : Reply.Array(fields.Select(field => (Reply)field.Key));
    }

    /// <summary><c>HSET key field value [field value ...]</c></summary>
    /// <returns>The number of fields that were added rather than updated.</returns>
    private static Reply HSet(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count % 2 != 0, request);
        var hash = RedisHash.FindOrCreate(txn, request[1]);
        var added = 0;
        for (var i = 2; i < request.Count; i += 2)
        {
            if (hash.Put(request[i], request[i + 1]))
            {
                added++;
            }
        }

        hash.Collection.Notify("hset");
        return added;
    }

    /// <summary><c>HMSET key field value [field value ...]</c></summary>
    private static Reply HMSet(Transaction txn, Arguments request)
    {
        HSet(txn, request);
        return Reply.Ok;
    }

    /// <summary><c>HSETNX key field value</c></summary>
    private static Reply HSetNx(Transaction txn, Arguments request) =>
        FindField(txn, request) is null ? HSet(txn, request) : 0;

    /// <summary><c>HDEL key field [field ...]</c></summary>
    private static Reply HDel(Transaction txn, Arguments request)
    {
        if (RedisHash.Find(txn, request[1]) is not { } hash)
        {
            return 0;
        }

        var removed = request.Rest.Skip(1).Count(hash.Remove);
        hash.Collection.Notify("hdel");
        return removed;
    }

    /// <summary><c>HINCRBY key field increment</c>. The field keeps its TTL.</summary>
    private static Reply HIncrBy(Transaction txn, Arguments request)
    {
        var increment = request.GetInteger(3);
        var hash = RedisHash.FindOrCreate(txn, request[1]);
        var sum = 0L;
        hash.Update(request[2], current =>
        {
            sum = NumericString.AddInteger(current, increment, "ERR hash value is not an integer");
            return Encoding.ASCII.GetBytes($"{sum}");
        });
        hash.Collection.Notify("hincrby");
        return sum;
    }

    /// <summary><c>HINCRBYFLOAT key field increment</c>. The field keeps its TTL.</summary>
    private static Reply HIncrByFloat(Transaction txn, Arguments request)
    {
        var hash = RedisHash.FindOrCreate(txn, request[1]);
        var sum = hash.Update(request[2], current => NumericString.AddFloat(
            current, request[3], "ERR hash value is not a float", "ERR value is NaN or Infinity"));
        hash.Collection.Notify("hincrbyfloat");
        return sum;
    }

    private static Row? FindField(Transaction txn, Arguments request) =>
        RedisHash.Find(txn, request[1])?.FindField(request[2].Span);

    /// <summary><c>HKEYS key</c>, <c>HVALS key</c> and <c>HGETALL key</c>.</summary>
    private static Reply ReadFields(Transaction txn, ReadOnlyMemory<byte> key, bool withNames, bool withValues)
    {
        if (RedisHash.Find(txn, key) is not { } hash)
        {
            return Array.Empty<Reply>();
        }

        var reply = new BulkArrayBuilder();
        foreach (var field in hash.Fields(withValues))
        {
            if (withNames)
            {
                reply.Add(field.Key);
            }

            if (withValues)
            {
                reply.Add(field.Value);
            }
        }

        return reply.Build();
    }

    private static Population<Row> GetPopulation(RedisHash hash, bool withValues) =>
        new(() => hash.Fields(withValues), hash.Count, hash.Collection.Count, rank => hash.GetAt(rank, withValues));
}
