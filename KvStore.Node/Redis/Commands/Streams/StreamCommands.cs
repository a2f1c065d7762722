using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary>The commands for streams; those for groups of consumers are <see cref="ConsumerGroupCommands"/>.</summary>
internal static class StreamCommands
{
    private const string NoId = "ERR Invalid stream ID specified as stream command argument";

    public static DataCommand[] All { get; } =
    [
        new("xadd", -5, StringCommands.Writes, 1, Add),
        new("xlen", 2, StringCommands.Reads, 1, (keys, request) => RedisStream.Find(keys, request[1])?.Count ?? 0),
        new("xrange", -4, "readonly", 1, (keys, request) => List(keys, request, isReverse: false)),
        new("xrevrange", -4, "readonly", 1, (keys, request) => List(keys, request, isReverse: true)),
        new("xdel", -3, "write fast", 1, Delete),
        new("xtrim", -4, "write", 1, Trim),
        new BlockingCommand("xread", -4, "readonly blocking movablekeys", LastKey: 0,
            (keys, request) => Read(keys, StreamReadRequest.Parse(request, isGroup: false)), Wait)
        {
            FindMoreKeys = static request => StreamReadRequest.KeysOf(request, StreamReadRequest.Words),
        },
        new("xsetid", -3, StringCommands.Writes, 1, PutLastId),
        new("xinfo", -3, "readonly", 2, StreamInfoCommand.Describe) { FirstKey = 2 },
    ];

    /// <exception cref="CommandException">There is no id.</exception>
    public static StreamId IdOf(ReadOnlyMemory<byte> text) =>
        StreamId.Parse(text.Span) ?? throw new CommandException(NoId);

    /// <summary>
    /// Reads the border of a range: - and + are its ends, and what stands behind a ( does not belong to it.
    /// </summary>
    public static StreamId BorderOf(Arguments request, int index, bool isEnd)
    {
        var text = request[index].Span;
        if (text is [(byte)'-'] or [(byte)'+'])
        {
            return text[0] == '-' ? StreamId.Min : StreamId.Max;
        }

        var isOutside = text is [(byte)'(', ..];
        var id = StreamId.Parse(isOutside ? text[1..] : text, isEnd ? ulong.MaxValue : 0)
            ?? throw new CommandException(NoId);
        CommandException.ThrowIf(
            isOutside && id == (isEnd ? StreamId.Min : StreamId.Max),
            $"ERR invalid {(isEnd ? "end" : "start")} ID for the interval");
        return !isOutside ? id : isEnd ? id.Previous : id.Next;
    }

    /// <summary>What a client is told of entries; those without parts are deleted.</summary>
    public static Reply Tell(IEnumerable<(StreamId Id, StreamEntry? Entry)> entries) =>
        Reply.Array(entries.Select(entry => (Reply)new Reply[]
        {
            $"{entry.Id}",
            entry.Entry is { } found
                ? found.FieldsAndValues.Select(part => (Reply)part.Memory).ToArray()
                : Reply.NullArray,
        }));

    /// <summary>What a client is told that reads several streams: nil for nothing.</summary>
    /// <param name="streams">Those without entries are left out, if not for the history of a consumer.</param>
    public static Reply TellAll(IEnumerable<(ReadOnlyMemory<byte> Key, Reply Entries, bool IsHistory)> streams)
    {
        var told = new List<Reply>();
        foreach (var (key, reply, isHistory) in streams)
        {
            if (reply.Kind == ReplyKind.Error)
            {
                return reply;
            }

            told.AddRange(isHistory || reply.Items!.Length > 0 ? [key, reply] : []);
        }

        return told.Count == 0 ? Reply.NullArray : new Reply(ReplyKind.MapOrPairs, Items: [.. told]);
    }

    private static Reply Add(Transaction keys, Arguments request)
    {
        var trim = new StreamTrimOptions(request, isAdd: true);
        var parts = request.Count - trim.Next - 1;
        CommandException.ThrowIf(parts < 2 || parts % 2 != 0, "ERR wrong number of arguments for 'xadd' command");
        var entry = new StreamEntry
        {
            FieldsAndValues = { request.Rest.Skip(trim.Next).Select(UnsafeByteOperations.UnsafeWrap) }
        };
        CommandException.ThrowIf(entry.CalculateSize() > Limits.MaxValueBytes, CommandException.StringTooLong);
        var wanted = RequestedId.Parse(keys, request[trim.Next].Span);
        if (trim.MakesNone && RedisStream.Find(keys, request[1]) is null)
        {
            return Reply.Null;
        }

        var stream = RedisStream.FindOrCreate(keys, request[1]);
        var id = wanted.Behind(stream.LastId);
        if (trim.Produced is { } produced)
        {
            var names = new IdempotentProducers(stream, keys);
            var name = produced.NameOf(entry);
            if (names.Find(produced.Producer, name) is { } earlier)
            {
                return $"{earlier}";
            }

            names.Add(produced.Producer, name, id);
        }

        stream.Add(id, entry);
        trim.Trim(stream);
        return $"{id}";
    }

    private static Reply List(Transaction keys, Arguments request, bool isReverse)
    {
        var from = BorderOf(request, isReverse ? 3 : 2, isEnd: false);
        var to = BorderOf(request, isReverse ? 2 : 3, isEnd: true);
        var count = request.ParseOptions(4, "COUNT 1").GetInteger("COUNT") ?? long.MaxValue;
        var stream = RedisStream.Find(keys, request[1]);
        return stream is null ? Array.Empty<Reply>()
            : count <= 0 ? Reply.NullArray
            : Tell(stream.Entries(from, to, isReverse, count));
    }

    private static Reply Delete(Transaction keys, Arguments request) =>
        RedisStream.Find(keys, request[1]) is { } stream
            ? request.Rest.Skip(1).Select(IdOf).ToList().Count(stream.Remove)
            : 0;

    private static Reply Trim(Transaction keys, Arguments request)
    {
        var trim = new StreamTrimOptions(request, isAdd: false);
        var stream = RedisStream.Find(keys, request[1]);
        return stream is null ? 0 : trim.Trim(stream);
    }

    private static KeyWait? Wait(Arguments request)
    {
        var read = StreamReadRequest.Parse(request.Copy(), isGroup: false);
        return read.Wait(DataCommand.WithFlushAndErrorReplies((keys, _) => Read(keys, read)));
    }

    private static Reply Read(Transaction keys, StreamReadRequest read) =>
        TellAll(Enumerable.Range(0, read.Streams.Count).Select(i =>
        {
            var (key, from) = read.Streams[i];
            var stream = RedisStream.Find(keys, key);
            CommandException.ThrowIf(
                from.Span is [(byte)'>'],
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
            if (from.Span is [(byte)'+'] && stream?.Count > 0)
            {
                return (key, Tell(stream.Entries(isReverse: true, count: 1)), false);
            }

            if (from.Span is [(byte)'$' or (byte)'+'])
            {
                // It is the last id as of now, however long the client waits.
                from = Encoding.ASCII.GetBytes($"{stream?.LastId ?? StreamId.Min}");
                read.Streams[i] = (key, from);
            }

            var last = IdOf(from);
            return (
                key,
                Tell(
                    last == StreamId.Max || stream is null
                        ? []
                        : stream.Entries(last.Next, StreamId.Max, count: read.Count)),
                false);
        }));

    private static Reply PutLastId(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(3, "ENTRIESADDED 1", "MAXDELETEDID 1");
        var id = IdOf(request[2]);
        var added = options.GetInteger("ENTRIESADDED");
        var deleted = options["MAXDELETEDID"] is { } last ? IdOf(last) : (StreamId?)null;
        CommandException.ThrowIf(added < 0, "ERR entries_added must be positive");
        CommandException.ThrowIf(
            id < deleted, "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
        var stream = RedisStream.Find(keys, request[1]) ?? throw new CommandException("ERR no such key");
        CommandException.ThrowIf(
            stream.Entries(isReverse: true, count: 1).Any(entry => id < entry.Id),
            "ERR The ID specified in XSETID is smaller than the target stream top item");
        CommandException.ThrowIf(
            deleted is null && id < stream.MaxDeletedId,
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        CommandException.ThrowIf(
            added < stream.Count, "ERR The entries_added specified in XSETID is smaller than the target stream length");
        stream.LastId = id;
        stream.MaxDeletedId = deleted ?? stream.MaxDeletedId;
        stream.Collection.Metadata.EntriesAdded = added ?? stream.Collection.Metadata.EntriesAdded;
        stream.Collection.MarkModified();
        return Reply.Ok;
    }
}

/// <summary>The id that <c>XADD</c> is to give to an entry: the client names one, or a time, or neither.</summary>
/// <param name="IsTime">Whether the time alone is meant.</param>
/// <param name="IsFree">Whether any id will do.</param>
internal readonly record struct RequestedId(StreamId Id, bool IsTime, bool IsFree)
{
    /// <exception cref="CommandException">It is no id.</exception>
    public static RequestedId Parse(Transaction keys, ReadOnlySpan<byte> text)
    {
        if (text is [(byte)'*'])
        {
            return new(new StreamId((ulong)keys.NowMs, 0), IsTime: false, IsFree: true);
        }

        var isTime = text is [.., (byte)'-', (byte)'*'];
        var id = StreamCommands.IdOf(isTime ? (byte[])[.. text[..^1], (byte)'0'] : text.ToArray());
        CommandException.ThrowIf(
            !isTime && id == StreamId.Min, "ERR The ID specified in XADD must be greater than 0-0");
        return new(id, isTime, IsFree: false);
    }

    /// <summary>The id that comes of it behind the last one.</summary>
    public StreamId Behind(StreamId last)
    {
        CommandException.ThrowIf(
            last == StreamId.Max, "ERR The stream has exhausted the last possible ID, unable to add more items");
        var id = Id > last || !(IsFree || IsTime) ? Id : last.Next;
        return id > last && (IsFree || id.Ms == Id.Ms) ? id
            : throw new CommandException(
                "ERR The ID specified in XADD is equal or smaller than the target stream top item");
    }
}

/// <summary>What <c>XADD</c> and <c>XTRIM</c> are told to take away from the beginning of a stream.</summary>
internal sealed class StreamTrimOptions
{
    // At once, since each is a part of the log's entry. The rest goes with the next command.
    private const int RemovedMax = 100_000;
    private const int RoughStep = 100;

    private readonly StreamId? _first;
    private readonly long? _countMax;
    private readonly bool _isRough;
    private readonly long? _limit;
    private readonly StreamDeletePolicy _policy;

    /// <exception cref="CommandException">It makes no sense.</exception>
    public StreamTrimOptions(Arguments request, bool isAdd)
    {
        StreamDeletePolicy? policy = null;
        for (; Next + (isAdd ? 1 : 0) < request.Count; Next++)
        {
            var isCount = request.Is(Next, "MAXLEN"u8);
            if (policy is null && EntryDeletionCommands.PolicyOf(request, Next) is { } found)
            {
                policy = found;
            }
            else if (Next + 1 == request.Count)
            {
                break;
            }
            else if (isCount || request.Is(Next, "MINID"u8))
            {
                CommandException.ThrowIf(
                    IsTrimming, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
                _isRough = request.Is(++Next, "~"u8);
                Next += (_isRough || request.Is(Next, "="u8)) && Next + 1 < request.Count ? 1 : 0;
                _countMax = isCount ? Natural(request, "MAXLEN") : null;
                _first = isCount ? null : StreamCommands.IdOf(request[Next]);
            }
            else if (request.Is(Next, "LIMIT"u8))
            {
                Next++;
                _limit = Natural(request, "LIMIT");
            }
            else if (isAdd && request.Is(Next, "NOMKSTREAM"u8))
            {
                MakesNone = true;
            }
            else if (isAdd && (request.Is(Next, "IDMP"u8) || request.Is(Next, "IDMPAUTO"u8)))
            {
                CommandException.ThrowIf(
                    Produced is not null, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
                Produced = IdempotencyOption.Parse(request, Next);
                Next += Produced.Value.Name is null ? 1 : 2;
            }
            else
            {
                break;
            }
        }

        _policy = policy ?? StreamDeletePolicy.KeepReferences;
        CommandException.ThrowIf(!isAdd && Next < request.Count);
        CommandException.ThrowIf(
            Produced is not null && Next < request.Count && !request.Is(Next, "*"u8),
            "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
        CommandException.ThrowIf(
            _limit is not null && !IsTrimming,
            "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
        CommandException.ThrowIf(
            _limit is not null && !_isRough, "ERR syntax error, LIMIT cannot be used without the special ~ option");
    }

    /// <summary>Where the next argument stands that is no option.</summary>
    public int Next { get; private set; } = 2;

    /// <summary>Whether there must be a stream already.</summary>
    public bool MakesNone { get; }

    /// <summary>What the producer calls the entry; null when it has no name for it.</summary>
    public IdempotencyOption? Produced { get; }

    private bool IsTrimming => _countMax is not null || _first is not null;

    /// <summary>
    /// Takes away what is too much; with ~ in whole hundreds or all of it, so that most writes need not.
    /// </summary>
    /// <returns>How many entries that were.</returns>
    public long Trim(RedisStream stream)
    {
        var excess = _countMax is { } countMax ? stream.Count - countMax : _first > StreamId.Min ? stream.Count : 0;
        var max = Math.Min(_limit is null or 0 ? RemovedMax : _limit.Value, RemovedMax);
        if (excess <= 0)
        {
            return 0;
        }

        var removal = new StreamEntryRemover(stream, _policy);
        var kept = (StreamId?)null;
        var lookedAt = _policy == StreamDeletePolicy.AcknowledgedOnly ? RemovedMax : Math.Min(excess, max);
        var removed = stream.Entries(StreamId.Min, _first?.Previous ?? StreamId.Max, count: lookedAt)
            .Select(entry => entry.Id).Where(IsFree).Take((int)Math.Min(excess, max)).ToList();

        // With another policy Redis looks at each entry, so only a limit makes it leave some.
        var isInHundreds = _isRough
            && (_policy == StreamDeletePolicy.KeepReferences || max < Math.Min(stream.Count, excess + RoughStep - 1));
        removed = isInHundreds && removed.Count < stream.Count
            ? removed[..(removed.Count / RoughStep * RoughStep)]
            : removed;
        removed.ForEach(removal.RemoveReferences);
        stream.Trim(removed, kept);
        return removed.Count;

        bool IsFree(StreamId id)
        {
            var isAwaited = removal.IsStillReferenced(id);
            kept ??= isAwaited ? id : null;
            return !isAwaited;
        }
    }

    private long Natural(Arguments request, string option) => request.GetInteger(Next) is >= 0 and var number ? number
        : throw new CommandException($"ERR The {option} argument must be >= 0.");
}

/// <summary>What <c>XREAD</c> and <c>XREADGROUP</c> are told.</summary>
/// <param name="PatienceMs">How long to wait for an entry, and 0 for ever; null for not at all.</param>
/// <param name="Count">How many entries of each stream at most.</param>
/// <param name="IsAcknowledged">Whether a consumer need not say that it is done with an entry.</param>
/// <param name="Streams">The keys, and behind which ids the client wants to read.</param>
/// <param name="IdleMs">
/// For how long entries of other consumers have to be idle that this one takes over; null when it takes none.
/// </param>
internal sealed record StreamReadRequest(
    long? PatienceMs, long Count, ReadOnlyMemory<byte> Group, ReadOnlyMemory<byte> Consumer, bool IsAcknowledged,
    List<(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> From)> Streams, long? IdleMs)
{
    public static readonly string[] Words = ["COUNT 1", "BLOCK 1"];
    public static readonly string[] WordsOfGroup = ["COUNT 1", "BLOCK 1", "GROUP 2", "NOACK", "CLAIM 1"];

    /// <summary>The keys in a request: the first half of what stands behind <c>STREAMS</c>.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> KeysOf(Arguments request, string[] words)
    {
        var at = new RequestOptions(request, 1, words).NextIndex;
        var count = at < request.Count && request.Is(at, "STREAMS"u8) ? (request.Count - at - 1) / 2 : 0;
        return Enumerable.Range(at + 1, count).Select(i => request[i]);
    }

    /// <exception cref="CommandException">It makes no sense.</exception>
    public static StreamReadRequest Parse(Arguments request, bool isGroup)
    {
        var options = new RequestOptions(request, 1, isGroup ? WordsOfGroup : Words);
        var at = options.NextIndex;
        CommandException.ThrowIf(at == request.Count || !request.Is(at, "STREAMS"u8));
        var patienceMs = options.GetInteger("BLOCK", "ERR timeout is not an integer or out of range");
        CommandException.ThrowIf(patienceMs < 0, "ERR timeout is negative");
        CommandException.ThrowIf(patienceMs > long.MaxValue / 2, "ERR timeout is out of range");
        var streams = (request.Count - at - 1) / 2;
        CommandException.ThrowIf(
            streams == 0 || streams * 2 != request.Count - at - 1,
            "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
        var group = options["GROUP"] ?? default;
        CommandException.ThrowIf(isGroup && group.IsEmpty, "ERR Missing GROUP option for XREADGROUP");
        var named =
            Enumerable.Range(at + 1, streams).Select(i => (Key: request[i], From: request[i + streams])).ToList();
        named.ForEach(stream => CommandException.ThrowIfInvalidKey(stream.Key.Span));
        return new StreamReadRequest(
            patienceMs, options.GetInteger("COUNT") is > 0 and var count ? count : long.MaxValue, group,
            isGroup ? request[options.ArgumentIndex("GROUP") + 1] : default, options.Has("NOACK"), named,
            options.GetInteger("CLAIM", "ERR min-idle-time is not an integer or out of range") is not { } idleMs ? null
                : idleMs >= 0 ? idleMs : throw new CommandException("ERR min-idle-time must be a positive integer"));
    }

    /// <summary>What the client waits for while there is nothing; null when it does not wait.</summary>
    /// <param name="run">See <see cref="KeyWait.Handler"/>.</param>
    /// <remarks>
    /// Who reads for a group is told when the stream is gone, and the group with it. Who takes over entries asks again
    /// when others may be idle for long enough.
    /// </remarks>
    public KeyWait? Wait(DataHandler? run = null)
    {
        if (PatienceMs is not { } ms)
        {
            return null;
        }

        ms = IdleMs is not { } idleMs ? ms : Math.Max(1, ms == 0 ? idleMs : Math.Min(ms, idleMs));
        return new KeyWait(
            Group.IsEmpty ? DataType.Stream : null,
            Streams.Select(stream => stream.Key),
            KeyWait.ToTimeout(ms / 1_000.0))
        { Handler = run };
    }
}
