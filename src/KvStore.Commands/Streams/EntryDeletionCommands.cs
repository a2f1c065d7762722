using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that delete stream entries by ID.</summary>
/// <remarks>All IDs are parsed before the first deletion, so an invalid ID leaves the stream unchanged.</remarks>
internal static class EntryDeletionCommands
{
    // Per-entry reply codes, as returned by StreamEntryRemover.Remove.
    private const long NotFound = -1;
    private const long Deleted = 1;
    private const long StillReferenced = 2;

    public static DataCommand[] All { get; } =
    [
        new("xdel", arity: -3, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XDel),
        new("xdelex", arity: -5, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XDelEx),
        new("xackdel", arity: -6, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XAckDel),
    ];

    /// <summary><c>XDEL key id [id ...]</c></summary>
    private static Reply XDel(Transaction txn, Arguments request)
    {
        if (RedisStream.Find(txn, request[1]) is not { } stream)
        {
            return 0;
        }

        var ids = request.Rest.Skip(1).Select(StreamArguments.ParseId).ToList();
        var deleted = ids.Count(stream.Remove);
        stream.Collection.Notify("xdel");
        return deleted;
    }

    /// <summary><c>XDELEX key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]</c></summary>
    private static Reply XDelEx(Transaction txn, Arguments request)
    {
        var stream = RedisStream.Find(txn, request[1]);
        var (ids, policy) = ParseIdsAndPolicy(request, start: 2);
        return stream is null ? NoneFound(ids) : DeleteEach(stream, ids, new StreamEntryRemover(stream, policy).Remove);
    }

    /// <summary><c>XACKDEL key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]</c></summary>
    private static Reply XAckDel(Transaction txn, Arguments request)
    {
        var stream = RedisStream.Find(txn, request[1]);
        var (ids, policy) = ParseIdsAndPolicy(request, start: 3);
        if (stream is null || ConsumerGroup.Find(stream, request[2]) is not { } group)
        {
            return NoneFound(ids);
        }

        var remover = new StreamEntryRemover(stream, policy);
        return DeleteEach(stream, ids, AcknowledgeAndDelete);

        long AcknowledgeAndDelete(StreamId id)
        {
            if (!group.Pending.Remove(id))
            {
                return NotFound;
            }

            return remover.Remove(id) == StillReferenced ? StillReferenced : Deleted;
        }
    }

    // As in Redis, the IDs are not validated when the stream or the group does not exist.
    private static Reply NoneFound(List<ReadOnlyMemory<byte>> ids) =>
        Enumerable.Repeat<Reply>(NotFound, ids.Count).ToArray();

    private static Reply DeleteEach(RedisStream stream, List<ReadOnlyMemory<byte>> ids, Func<StreamId, long> delete)
    {
        var oldCount = stream.Count;
        var replies = ids.ConvertAll(StreamArguments.ParseId).Select(id => (Reply)delete(id)).ToArray();
        if (stream.Count < oldCount)
        {
            stream.Collection.Notify("xdel");
        }

        return replies;
    }

    // The policy can come before or after the IDS block.
    private static (List<ReadOnlyMemory<byte>> Ids, StreamDeletePolicy Policy) ParseIdsAndPolicy(
        Arguments request, int start)
    {
        var policy = StreamArguments.ParseDeletePolicy(request, start);
        var index = policy is null ? start : start + 1;
        CommandException.ThrowIf(index == request.Count || !request.Is(index, "IDS"u8));
        var ids = StreamArguments.ParseIdBlock(
            request,
            index,
            "ERR Number of IDs must be a positive integer",
            "ERR The `numids` parameter must match the number of arguments");
        index += 2 + ids.Count;
        if (policy is null && index < request.Count)
        {
            policy = StreamArguments.ParseDeletePolicy(request, index++) ?? throw new CommandException();
        }

        CommandException.ThrowIf(index < request.Count);
        return (ids, policy ?? StreamDeletePolicy.KeepReferences);
    }
}
