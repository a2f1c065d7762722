using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The set commands. Unions, intersections and differences are in <see cref="SetAlgebraCommands"/>.</summary>
internal static class SetCommands
{
    public static DataCommand[] All { get; } =
    [
        new("sadd", arity: -3, Write | DenyOom | Fast, AclCategories.Set, KeySpec.One(KeyAccess.Write), SAdd),
        new("srem", arity: -3, Write | Fast, AclCategories.Set, KeySpec.One(KeyAccess.Write), SRem),
        new("smembers", arity: 2, ReadOnly, AclCategories.Set, KeySpec.One(KeyAccess.Read), SMembers),
        new("sismember", arity: 3, ReadOnly | Fast, AclCategories.Set, KeySpec.One(KeyAccess.None), SIsMember),
        new("smismember", arity: -3, ReadOnly | Fast, AclCategories.Set, KeySpec.One(KeyAccess.Read), SMIsMember),
        new("scard", arity: 2, ReadOnly | Fast, AclCategories.Set, KeySpec.One(KeyAccess.None), SCard),
        new("spop", arity: -2, Write | Fast, AclCategories.Set, KeySpec.One(KeyAccess.ReadWrite), SPop),
        new("srandmember", arity: -2, ReadOnly, AclCategories.Set, KeySpec.One(KeyAccess.Read), SRandMember),
        new("smove", arity: 4, Write | Fast, AclCategories.Set,
            KeySpec.Range(1, 2, KeyAccess.ReadWrite, KeyAccess.Write), SMove),
        new("sscan", arity: -3, ReadOnly, AclCategories.Set, KeySpec.One(KeyAccess.Read), SScan),
    ];

    /// <summary><c>SADD key member [member ...]</c></summary>
    private static Reply SAdd(Transaction txn, Arguments request)
    {
        var set = RedisSet.FindOrCreate(txn, request[1]);
        var oldCount = set.Count;
        for (var i = 2; i < request.Count; i++)
        {
            set.Add(request[i]);
        }

        set.Collection.Notify("sadd");
        return set.Count - oldCount;
    }

    /// <summary><c>SREM key member [member ...]</c></summary>
    private static Reply SRem(Transaction txn, Arguments request)
    {
        if (RedisSet.Find(txn, request[1]) is not { } set)
        {
            return 0;
        }

        var removed = request.Rest.Skip(1).Count(member => set.Remove(member.Span));
        set.Collection.Notify("srem");
        return removed;
    }

    /// <summary><c>SMEMBERS key</c></summary>
    private static Reply SMembers(Transaction txn, Arguments request)
    {
        if (RedisSet.Find(txn, request[1]) is not { } set)
        {
            return Reply.Set();
        }

        var reply = new BulkArrayBuilder();
        foreach (var row in set.EnumerateRows())
        {
            reply.Add(RedisSet.GetMember(row));
        }

        return reply.Build(ReplyKind.Set);
    }

    /// <summary><c>SISMEMBER key member</c></summary>
    private static Reply SIsMember(Transaction txn, Arguments request) =>
        TestMembership(RedisSet.Find(txn, request[1]), request[2]);

    /// <summary><c>SMISMEMBER key member [member ...]</c></summary>
    private static Reply SMIsMember(Transaction txn, Arguments request)
    {
        var set = RedisSet.Find(txn, request[1]);
        return Reply.Array(request.Rest.Skip(1).Select(member => TestMembership(set, member)));
    }

    /// <summary><c>SCARD key</c></summary>
    private static Reply SCard(Transaction txn, Arguments request) => RedisSet.Find(txn, request[1])?.Count ?? 0;

    /// <summary><c>SPOP key [count]</c></summary>
    private static Reply SPop(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 3);
        var count = request.GetOptionalInteger(2, CommandException.NotPositive, min: 0);
        if (RedisSet.Find(txn, request[1]) is not { } set)
        {
            return count is null ? Reply.Null : Reply.Set();
        }

        var members = Draw(txn, set, count ?? 1);
        var reply = Reply.Array(members.Select(member => (Reply)member));
        if (members.Count == set.Count)
        {
            txn.Notify(KeyspaceEventFlags.Set, "spop", request[1]);
            txn.Delete(request[1]); // Deleting the key logs one range deletion for a large set, not every member.
        }
        else
        {
            foreach (var member in members)
            {
                set.Remove(member.Span);
            }

            set.Collection.Notify("spop");
        }

        return count is null ? reply.Items!.FirstOrDefault(Reply.Null) : reply.As(ReplyKind.Set);
    }

    /// <summary><c>SRANDMEMBER key [count]</c>. A negative count allows repetitions.</summary>
    private static Reply SRandMember(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 3);
        var set = RedisSet.Find(txn, request[1]);
        if (request.GetOptionalInteger(2) is not { } count)
        {
            return set?.GetAt(Random.Shared.NextInt64(set.Count));
        }

        CommandException.ThrowIf(count == long.MinValue, "ERR value is out of range");
        return set is null ? Array.Empty<Reply>() : Reply.Array(Draw(txn, set, count).Select(member => (Reply)member));
    }

    /// <summary><c>SMOVE source destination member</c></summary>
    private static Reply SMove(Transaction txn, Arguments request)
    {
        if (RedisSet.Find(txn, request[1]) is not { } source)
        {
            return 0;
        }

        // The destination is looked up first, so that a wrong type fails the command before it changes anything.
        var destination = RedisSet.Find(txn, request[2]);
        var member = request[3];
        if (!source.Contains(member.Span))
        {
            return 0;
        }

        if (!request[1].Span.SequenceEqual(request[2].Span))
        {
            source.Remove(member.Span);
            source.Collection.Notify("srem");
            destination ??= RedisSet.FindOrCreate(txn, request[2]);
            destination.Add(member);
            destination.Collection.Notify("sadd");
        }

        return 1;
    }

    /// <summary><c>SSCAN key cursor [MATCH pattern] [COUNT count]</c></summary>
    private static Reply SScan(Transaction txn, Arguments request) => ScanRequest.ScanCollection(txn, request, () =>
        RedisSet.Find(txn, request[1]) is { } set
            ? new(
                set.Collection,
                RedisSet.MemberPrefix,
                static row => new Row(RedisSet.GetMember(row), default),
                () => set.FitsIntset() || set.FitsListpack(),
                () => set.Enumerate().Select(static member => new Row(member, default)))
            : null);

    private static List<ReadOnlyMemory<byte>> Draw(Transaction txn, RedisSet set, long count) =>
        RandomSampling.Draw<ReadOnlyMemory<byte>>(
            txn, new(set.Enumerate, set.Count, set.Count, set.GetAt), count);

    private static Reply TestMembership(RedisSet? set, ReadOnlyMemory<byte> member) =>
        set?.Contains(member.Span) == true ? 1 : 0;
}
