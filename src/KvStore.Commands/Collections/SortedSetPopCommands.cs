using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that pop the lowest or highest members of a sorted set, and their blocking variants.</summary>
/// <remarks>
/// The handler of a blocking command makes one attempt; a nil reply makes the client wait. Nothing is popped if the
/// reply would be too large.
/// </remarks>
internal static class SortedSetPopCommands
{
    public static DataCommand[] All { get; } =
    [
        new("zpopmin", arity: -2, Write | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Pop(txn, request, isMax: false)),
        new("zpopmax", arity: -2, Write | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Pop(txn, request, isMax: true)),
        new("zmpop", arity: -4, Write, AclCategories.SortedSet, KeySpec.Counted(countIndex: 1, KeyAccess.ReadWrite),
            (txn, request) => MultiPop(txn, request, numKeysIndex: 1)),
        new BlockingCommand("bzpopmin", arity: -3, Write | Fast, AclCategories.SortedSet,
            KeySpec.Range(1, -2, KeyAccess.ReadWrite),
            (txn, request) => PopFromAnyKey(txn, request, isMax: false), WaitForAnyKey),
        new BlockingCommand("bzpopmax", arity: -3, Write | Fast, AclCategories.SortedSet,
            KeySpec.Range(1, -2, KeyAccess.ReadWrite),
            (txn, request) => PopFromAnyKey(txn, request, isMax: true), WaitForAnyKey),
        new BlockingCommand("bzmpop", arity: -5, Write, AclCategories.SortedSet,
            KeySpec.Counted(countIndex: 2, KeyAccess.ReadWrite),
            (txn, request) => MultiPop(txn, request, numKeysIndex: 2), WaitForCountedKeys),
    ];

    private static KeyWait WaitForAnyKey(Arguments request) => KeyWait.ForKeys(ValueKind.SortedSet, request);

    private static KeyWait WaitForCountedKeys(Arguments request) =>
        KeyWait.ForCountedKeys(ValueKind.SortedSet, request);

    private static List<ScoredMember> PopMembers(RedisSortedSet set, long count, bool isMax)
    {
        var members = set.ScanByRank(limit: count, isReverse: isMax).ToList();
        set.Remove(members);
        set.Collection.Notify(isMax ? "zpopmax" : "zpopmin");
        return members;
    }

    /// <summary><c>ZPOPMIN key [count]</c>, and likewise <c>ZPOPMAX</c>.</summary>
    private static Reply Pop(Transaction txn, Arguments request, bool isMax)
    {
        CommandException.ThrowIf(request.Count > 3);
        var count = request.GetOptionalInteger(2, CommandException.NotPositive, min: 0);
        var members = RedisSortedSet.Find(txn, request[1]) is { } set ? PopMembers(set, count ?? 1, isMax) : [];
        var reply = SortedSetCommands.ToReply(members.GetEnumerator(), withScores: true);

        // Without a count, the reply is a flat array even in RESP3.
        return count is null ? reply with { Kind = ReplyKind.Array } : reply;
    }

    /// <summary><c>BZPOPMIN key [key ...] timeout</c>, and likewise <c>BZPOPMAX</c>.</summary>
    private static Reply PopFromAnyKey(Transaction txn, Arguments request, bool isMax)
    {
        return KeyWait.PopFromFirst(request.Rest.SkipLast(1), key => RedisSortedSet.Find(txn, key), PopFrom);

        Reply PopFrom(ReadOnlyMemory<byte> key, RedisSortedSet set)
        {
            var (member, score) = PopMembers(set, count: 1, isMax).FirstOrDefault();
            return new[] { key, member, SortedSetCommands.ToReply(score) };
        }
    }

    /// <summary>
    /// <c>ZMPOP numkeys key [key ...] MIN | MAX [COUNT count]</c>. <c>BZMPOP</c> starts with a timeout.
    /// </summary>
    private static Reply MultiPop(Transaction txn, Arguments request, int numKeysIndex)
    {
        var keys = request.GetKeys(numKeysIndex, CommandException.InvalidNumKeys);
        var sideIndex = numKeysIndex + keys.Length + 1;
        CommandException.ThrowIf(sideIndex == request.Count);
        var isMax = request.GetChoice(sideIndex, "MAX"u8, "MIN"u8);
        var options = request.ParseOptions(sideIndex + 1, "COUNT 1");
        CommandException.ThrowIf(options.All.Count > 1);
        var count = options.GetInteger("COUNT", CommandException.InvalidCount, min: 1) ?? 1;
        return KeyWait.PopFromFirst(keys, key => RedisSortedSet.Find(txn, key), PopFrom);

        Reply PopFrom(ReadOnlyMemory<byte> key, RedisSortedSet set)
        {
            var pairs = PopMembers(set, count, isMax)
                .Select(member => (Reply)new[] { member.Member, SortedSetCommands.ToReply(member.Score) });
            return new[] { key, Reply.Array(pairs) };
        }
    }
}
