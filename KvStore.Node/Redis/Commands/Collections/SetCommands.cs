using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands for sets.</summary>
internal static class SetCommands
{
    private const int RepeatedMax = 100_000;

    public static DataCommand[] All { get; } =
    [
        new("sadd", -3, StringCommands.Writes, 1, Add),
        new("srem", -3, "write fast", 1, Remove),
        new("smembers", 2, "readonly", 1, (keys, request) => ReplyOf(Find(keys, request)?.Members() ?? [])),
        new("sismember", 3, StringCommands.Reads, 1, (keys, request) => Has(Find(keys, request), request[2])),
        new("smismember", -3, StringCommands.Reads, 1, (keys, request) =>
            Find(keys, request) is var set
                ? Reply.Array(request.Rest.Skip(1).Select(member => Has(set, member)))
                : default),
        new("scard", 2, StringCommands.Reads, 1, (keys, request) => Find(keys, request)?.Count ?? 0),
        new("spop", -2, "write fast", 1, Pop),
        new("srandmember", -2, "readonly", 1, Pick),
        new("smove", 4, "write fast", 2, Move),
        new("sscan", -3, "readonly", 1, (keys, request) =>
            ScanRequest.Scan(
                () => Find(keys, request)?.Collection, request, static (member, _) => [member], RedisSet.MemberPrefix)),
    ];

    private static RedisSet? Find(Transaction keys, Arguments request) => RedisSet.Find(keys, request[1]);

    private static Reply Has(RedisSet? set, ReadOnlyMemory<byte> member) => set?.Contains(member.Span) == true ? 1 : 0;

    /// <summary>Replies with members as a set.</summary>
    public static Reply ReplyOf(IEnumerable<ScoredMember> members) =>
        Reply.Array(members.Select(member => (Reply)member.Member)).As(ReplyKind.Set);

    private static Reply Add(Transaction keys, Arguments request)
    {
        var set = RedisSet.FindOrCreate(keys, request[1]);
        return request.Rest.Skip(1).Count(set.Add);
    }

    private static Reply Remove(Transaction keys, Arguments request)
    {
        var set = Find(keys, request);
        return request.Rest.Skip(1).Count(member => set?.Remove(member.Span) == true);
    }

    private static Reply Move(Transaction keys, Arguments request)
    {
        if (Find(keys, request) is not { } from)
        {
            return 0;
        }

        var to = RedisSet.Find(keys, request[2]);
        var isSame = request[1].Span.SequenceEqual(request[2].Span);
        if (isSame || !from.Contains(request[3].Span))
        {
            return Has(from, request[3]);
        }

        from.Remove(request[3].Span);
        (to ?? RedisSet.FindOrCreate(keys, request[2])).Add(request[3]);
        return 1;
    }

    private static Reply Pop(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 3);
        var count = request.Count == 3 ? request.GetInteger(2, CommandException.NotPositive, min: 0) : 1;
        var set = Find(keys, request);
        var picked = set?.GetRandomMembers(count) ?? [];
        var reply = request.Count == 3 ? ReplyOf(picked.Select(member => new ScoredMember(member, 1)))
            : picked.Count == 0 ? Reply.Null
            : picked[0];
        if (reply.Kind != ReplyKind.Error && picked.Count == set?.Count)
        {
            keys.Delete(request[1]); // Which names no members, if there are many.
        }
        else if (reply.Kind != ReplyKind.Error)
        {
            keys.Steps += picked.Count;
            picked.ToList().ForEach(member => set!.Remove(member.Span));
        }

        return reply;
    }

    private static Reply Pick(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 3);
        var set = Find(keys, request);
        if (request.Count == 2)
        {
            return set?.GetRandomMember();
        }

        // Below zero one may come several times.
        var count = request.GetInteger(2);
        CommandException.ThrowIf(count < -RepeatedMax, "ERR value is out of range");
        return Reply.Array((set is null ? []
            : count >= 0 ? set.GetRandomMembers(count)
            : Enumerable.Range(0, (int)-count).Select(_ => set.GetRandomMember()))
            .Select(member => (Reply)member));
    }
}
