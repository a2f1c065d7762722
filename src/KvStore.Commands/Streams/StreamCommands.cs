using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that append to, read and trim a stream without a consumer group.</summary>
internal static class StreamCommands
{
    public static DataCommand[] All { get; } =
    [
        new("xadd", arity: -5, Write | DenyOom | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XAdd),
        new("xlen", arity: 2, ReadOnly | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.None), XLen),
        new("xrange", arity: -4, ReadOnly, AclCategories.Stream, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, isReverse: false)),
        new("xrevrange", arity: -4, ReadOnly, AclCategories.Stream, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, isReverse: true)),
        new("xtrim", arity: -4, Write, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XTrim),
        new("xsetid", arity: -3, Write | DenyOom | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XSetId),
        new BlockingCommand("xread", arity: -4, ReadOnly, AclCategories.Stream,
            KeySpec.Movable(request => StreamReadRequest.FindKeys(request, isGroup: false), KeyAccess.Read),
            XRead, WaitForEntries),
    ];

    /// <summary>
    /// <c>XADD key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO pid | IDMP pid iid] [MAXLEN | MINID [= | ~]
    /// threshold [LIMIT count]] * | id field value [field value ...]</c>
    /// </summary>
    private static Reply XAdd(Transaction txn, Arguments request)
    {
        var options = new StreamWriteOptions(request, isXAdd: true);
        var idIndex = options.NextIndex;
        var itemCount = request.Count - idIndex - 1;
        CommandException.ThrowIfWrongArity(itemCount < 2 || itemCount % 2 != 0, request);
        var entry = EncodeEntry(request, idIndex + 1);
        var requestedId = RequestedId.Parse(txn, request[idIndex].Span);
        if (options.RequiresExistingStream && RedisStream.Find(txn, request[1]) is null)
        {
            return Reply.Null;
        }

        var stream = RedisStream.FindOrCreate(txn, request[1]);
        var id = requestedId.Resolve(stream.LastId);
        if (options.Idempotency?.FindOrAdd(new IdempotentProducers(stream), entry, id) is { } originalId)
        {
            txn.Growth.IsAddingData = false; // The entry is stored, so its retry must not be refused.
            stream.Collection.Metadata.IdmpDuplicates++;
            stream.Collection.MarkModified();
            return StreamReplies.FormatId(originalId);
        }

        var mayTrim = options.MayTrimAfterAdd(stream, entry.Length);
        stream.Add(id, entry);
        var trimmed = mayTrim ? options.Trim(txn, stream) : 0;
        stream.Collection.Notify(trimmed > 0 ? ["xadd", "xtrim"] : ["xadd"]);
        return StreamReplies.FormatId(id);
    }

    /// <summary><c>XLEN key</c></summary>
    private static Reply XLen(Transaction txn, Arguments request) => RedisStream.Find(txn, request[1])?.Count ?? 0;

    /// <summary><c>XTRIM key MAXLEN | MINID [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]</c></summary>
    private static Reply XTrim(Transaction txn, Arguments request)
    {
        var options = new StreamWriteOptions(request, isXAdd: false);
        var trimmed = RedisStream.Find(txn, request[1]) is { } stream ? options.Trim(txn, stream) : 0;
        if (trimmed > 0)
        {
            txn.Notify(KeyspaceEventFlags.Stream, "xtrim", request[1]);
        }

        return trimmed;
    }

    /// <summary><c>XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]</c></summary>
    private static Reply XSetId(Transaction txn, Arguments request)
    {
        var options = request.ParseOptions(3, "ENTRIESADDED 1", "MAXDELETEDID 1");
        var lastId = StreamArguments.ParseId(request[2]);
        var entriesAdded = options.GetInteger("ENTRIESADDED");
        var maxDeletedId = options["MAXDELETEDID"] is { } text ? StreamArguments.ParseId(text) : (StreamId?)null;
        CommandException.ThrowIf(entriesAdded < 0, "ERR entries_added must be positive");
        CommandException.ThrowIf(
            lastId < maxDeletedId, "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");

        var stream = RedisStream.Find(txn, request[1]) ?? throw new CommandException("ERR no such key");
        CommandException.ThrowIf(
            lastId < stream.MaxDeletedId,
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        CommandException.ThrowIf(
            lastId < stream.FindEndId(isNewest: true),
            "ERR The ID specified in XSETID is smaller than the target stream top item");
        CommandException.ThrowIf(
            entriesAdded < stream.Count,
            "ERR The entries_added specified in XSETID is smaller than the target stream length");

        var metadata = stream.Collection.Metadata;
        stream.LastId = lastId;
        if (maxDeletedId > StreamId.Min)
        {
            stream.MaxDeletedId = maxDeletedId.Value;
        }

        metadata.EntriesAdded = entriesAdded ?? metadata.EntriesAdded;
        stream.Collection.MarkModified();
        stream.Collection.Notify("xsetid");
        return Reply.Ok;
    }

    /// <summary>
    /// <c>XREAD [COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds] STREAMS key [key ...] id
    /// [id ...]</c>
    /// </summary>
    private static Reply XRead(Transaction txn, Arguments request)
    {
        var read = StreamReadRequest.Parse(request, isGroup: false);
        return ReadStreams(txn, read, read.CopyIds());
    }

    // Encodes the arguments from an index on as the fields and values of an entry.
    private static byte[] EncodeEntry(Arguments request, int start)
    {
        var bytes = 0;
        for (var i = start; i < request.Count; i++)
        {
            bytes += StreamEntryCodec.GetEncodedBytes(request[i].Length);
        }

        var entry = new byte[bytes];
        var offset = 0;
        for (var i = start; i < request.Count; i++)
        {
            StreamEntryCodec.WriteItem(entry, ref offset, request[i].Span);
        }

        return entry;
    }

    // Every attempt of a blocked XREAD shares one array of IDs, which remembers what "$" resolved to.
    private static KeyWait? WaitForEntries(Arguments request)
    {
        var read = StreamReadRequest.Parse(request.Copy(), isGroup: false);
        var ids = read.CopyIds();
        return read.CreateWait() is { } wait
            ? wait with
            {
                Handler = (txn, _) => ReadStreams(txn, read, ids),
                RelativeIds = Array.Exists(ids, IsRelativeId) ? ids : null,
            }
            : null;
    }

    /// <summary><c>XRANGE key start end [COUNT count]</c>. <c>XREVRANGE</c> has the end first.</summary>
    private static Reply GetRange(Transaction txn, Arguments request, bool isReverse)
    {
        var start = StreamArguments.ParseBound(request, isReverse ? 3 : 2, isUpper: false);
        var end = StreamArguments.ParseBound(request, isReverse ? 2 : 3, isUpper: true);
        var count = request.ParseOptions(4, "COUNT 1").GetInteger("COUNT") ?? long.MaxValue;
        if (RedisStream.Find(txn, request[1]) is not { } stream)
        {
            return Array.Empty<Reply>();
        }

        return count <= 0 ? Reply.NullArray : StreamReplies.FormatRange(stream, start, end, isReverse, count);
    }

    private static bool IsRelativeId(ReadOnlyMemory<byte> id) => id.Span is [(byte)'$' or (byte)'+'];

    private static Reply ReadStreams(Transaction txn, StreamReadRequest read, ReadOnlyMemory<byte>[] ids)
    {
        var limit = read.CreateLimit();
        return StreamReplies.FormatStreams(read.Streams.Select((stream, i) =>
            (stream.Key, ReadStream(txn, stream.Key, ref ids[i], read.Count, limit), IsHistory: false)));
    }

    private static Reply ReadStream(
        Transaction txn, ReadOnlyMemory<byte> key, ref ReadOnlyMemory<byte> idText, long count, StreamReadLimit? limit)
    {
        var stream = RedisStream.Find(txn, key);
        CommandException.ThrowIf(
            idText.Span is [(byte)'>'],
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
        if (idText.Span is [(byte)'+'] && stream?.Count > 0)
        {
            return StreamReplies.FormatRange(stream, StreamId.Min, StreamId.Max, isReverse: true, count: 1, limit);
        }

        if (txn.HasCacheMiss)
        {
            return Array.Empty<Reply>(); // The stream only seems to be missing, so its last ID must not be pinned.
        }

        if (IsRelativeId(idText))
        {
            // Pin the current last ID, so that later attempts return the entries added since the client blocked.
            idText = Encoding.ASCII.GetBytes($"{stream?.LastId ?? StreamId.Min}");
        }

        var afterId = StreamArguments.ParseId(idText);
        return stream is null || afterId == StreamId.Max
            ? Array.Empty<Reply>()
            : StreamReplies.FormatRange(stream, afterId.Next, StreamId.Max, isReverse: false, count, limit);
    }
}
