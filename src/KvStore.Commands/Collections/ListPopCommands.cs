using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that pop elements from a list or move them to another, and their blocking variants.</summary>
/// <remarks>The handler of a blocking command makes one attempt; a nil reply makes the client wait.</remarks>
internal static class ListPopCommands
{
    private static readonly KeySpec SourceAndDestination = KeySpec.Range(1, 2, KeyAccess.ReadWrite, KeyAccess.Write);

    public static DataCommand[] All { get; } =
    [
        new("lpop", arity: -2, Write | Fast, AclCategories.List, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Pop(txn, request, isLeft: true)),
        new("rpop", arity: -2, Write | Fast, AclCategories.List, KeySpec.One(KeyAccess.ReadWrite),
            (txn, request) => Pop(txn, request, isLeft: false)),
        new("lmpop", arity: -4, Write, AclCategories.List, KeySpec.Counted(countIndex: 1, KeyAccess.ReadWrite),
            (txn, request) => MultiPop(txn, request, numKeysIndex: 1)),
        new("lmove", arity: 5, Write | DenyOom, AclCategories.List, SourceAndDestination, LMove),
        new("lmovem", arity: -5, Write | DenyOom, AclCategories.List, SourceAndDestination,
            (txn, request) => MoveMany(txn, request, optionIndex: 5)),
        new("rpoplpush", arity: 3, Write | DenyOom, AclCategories.List, SourceAndDestination, RPopLPush),
        new BlockingCommand("blpop", arity: -3, Write, AclCategories.List, KeySpec.Range(1, -2, KeyAccess.ReadWrite),
            (txn, request) => PopFromAnyKey(txn, request, isLeft: true), WaitForAnyKey),
        new BlockingCommand("brpop", arity: -3, Write, AclCategories.List, KeySpec.Range(1, -2, KeyAccess.ReadWrite),
            (txn, request) => PopFromAnyKey(txn, request, isLeft: false), WaitForAnyKey),
        new BlockingCommand("blmpop", arity: -5, Write, AclCategories.List,
            KeySpec.Counted(countIndex: 2, KeyAccess.ReadWrite),
            (txn, request) => MultiPop(txn, request, numKeysIndex: 2), WaitForCountedKeys),
        new BlockingCommand("blmove", arity: 6, Write, AclCategories.List, SourceAndDestination, LMove, WaitForSource),
        new BlockingCommand("blmovem", arity: -6, Write, AclCategories.List, SourceAndDestination,
            (txn, request) => MoveMany(txn, request, optionIndex: 6), WaitForElements),
        new BlockingCommand("brpoplpush", arity: 4, Write, AclCategories.List,
            SourceAndDestination, RPopLPush, WaitForSource),
    ];

    /// <summary><c>LMOVE source destination LEFT | RIGHT LEFT | RIGHT</c>. <c>BLMOVE</c> appends a timeout.</summary>
    private static Reply LMove(Transaction txn, Arguments request) =>
        Move(txn, request, fromLeft: ParseIsLeft(request, 3), toLeft: ParseIsLeft(request, 4));

    /// <summary><c>RPOPLPUSH source destination</c>. <c>BRPOPLPUSH</c> appends a timeout.</summary>
    private static Reply RPopLPush(Transaction txn, Arguments request) =>
        Move(txn, request, fromLeft: false, toLeft: true);

    private static KeyWait WaitForAnyKey(Arguments request) => KeyWait.ForKeys(ValueKind.List, request);

    private static KeyWait WaitForCountedKeys(Arguments request) => KeyWait.ForCountedKeys(ValueKind.List, request);

    private static KeyWait WaitForSource(Arguments request) => KeyWait.ForKeys(ValueKind.List, request, 1);

    private static KeyWait WaitForElements(Arguments request) =>
        new(ValueKind.List, [request[1]], KeyWait.ParseTimeout(request, 5));

    private static bool ParseIsLeft(Arguments request, int index) => request.GetChoice(index, "LEFT"u8, "RIGHT"u8);

    /// <summary><c>LPOP key [count]</c>, and likewise <c>RPOP</c>.</summary>
    private static Reply Pop(Transaction txn, Arguments request, bool isLeft)
    {
        CommandException.ThrowIfWrongArity(request.Count > 3, request);
        var count = request.GetOptionalInteger(2, CommandException.NotPositive, min: 0);
        if (RedisList.Find(txn, request[1]) is not { } list)
        {
            return count is null ? Reply.Null : Reply.NullArray;
        }

        return count is null ? PopElement(list, isLeft) : PopElements(list, count.Value, isLeft);
    }

    /// <summary><c>BLPOP key [key ...] timeout</c>, and likewise <c>BRPOP</c>.</summary>
    private static Reply PopFromAnyKey(Transaction txn, Arguments request, bool isLeft) => KeyWait.PopFromFirst(
        request.Rest.SkipLast(1),
        key => RedisList.Find(txn, key),
        (key, list) => new Reply[] { key, PopElement(list, isLeft) });

    /// <summary>
    /// <c>LMPOP numkeys key [key ...] LEFT | RIGHT [COUNT count]</c>. <c>BLMPOP</c> starts with a timeout.
    /// </summary>
    private static Reply MultiPop(Transaction txn, Arguments request, int numKeysIndex)
    {
        var keys = request.GetKeys(numKeysIndex, CommandException.InvalidNumKeys);
        var sideIndex = numKeysIndex + keys.Length + 1;
        CommandException.ThrowIf(sideIndex == request.Count);
        var isLeft = ParseIsLeft(request, sideIndex);
        var options = request.ParseOptions(sideIndex + 1, "COUNT 1");
        CommandException.ThrowIf(options.All.Count > 1);
        var count = options.GetInteger("COUNT", CommandException.InvalidCount, min: 1) ?? 1;
        return KeyWait.PopFromFirst(keys, key => RedisList.Find(txn, key), PopFrom);

        Reply PopFrom(ReadOnlyMemory<byte> key, RedisList list) =>
            new Reply[] { key, PopElements(list, count, isLeft) };
    }

    private static ReadOnlyMemory<byte> PopElement(RedisList list, bool isLeft)
    {
        var element = list.Pop(isLeft);
        NotifyPop(list, isLeft);
        return element;
    }

    private static void NotifyPop(RedisList list, bool isLeft) => list.Collection.Notify(isLeft ? "lpop" : "rpop");

    private static void NotifyPush(RedisList list, bool isLeft) => list.Collection.Notify(isLeft ? "lpush" : "rpush");

    private static Reply PopElements(RedisList list, long count, bool isLeft)
    {
        count = Math.Min(count, list.Count);
        var reply = ListCommands.ReadElements(list, skip: 0, count, isReverse: !isLeft);
        if (count > 0)
        {
            list.Trim(isLeft ? count : 0, list.Count - count);
            NotifyPop(list, isLeft);
        }

        return reply;
    }

    private static Reply Move(Transaction txn, Arguments request, bool fromLeft, bool toLeft)
    {
        if (RedisList.Find(txn, request[1]) is not { } source)
        {
            return Reply.Null;
        }

        var destination = OpenDestination(txn, request, source);
        var element = source.Pop(fromLeft);
        destination.Push(element, toLeft);
        NotifyPush(destination, toLeft);
        source.Collection.MarkModified(); // In a rotation, the first event has saved both changes.
        NotifyPop(source, fromLeft);
        return element;
    }

    /// <summary>
    /// <c>LMOVEM source destination LEFT | RIGHT LEFT | RIGHT [COUNT | EXACTLY count OBO | BULK]</c>. <c>BLMOVEM</c>
    /// has a timeout before the option. <c>OBO</c> moves the elements one by one, and <c>BULK</c> keeps their order.
    /// </summary>
    private static Reply MoveMany(Transaction txn, Arguments request, int optionIndex)
    {
        var fromLeft = ParseIsLeft(request, 3);
        var toLeft = ParseIsLeft(request, 4);
        var hasOption = request.Count > optionIndex;
        CommandException.ThrowIf(hasOption && request.Count != optionIndex + 3);
        var isExact = hasOption && request.GetChoice(optionIndex, "EXACTLY"u8, "COUNT"u8);
        var count = request.GetOptionalInteger(optionIndex + 1, CommandException.InvalidCount, min: 1) ?? 1;
        var keepsOrder = hasOption && request.GetChoice(optionIndex + 2, "BULK"u8, "OBO"u8);
        if (RedisList.Find(txn, request[1]) is not { } source || (isExact && source.Count < count))
        {
            return Reply.NullArray;
        }

        var destination = OpenDestination(txn, request, source);
        count = Math.Min(count, source.Count);
        List<ReadOnlyMemory<byte>> elements = [.. source.Scan(0, count, !fromLeft).Select(row => row.Value)];
        source.Trim(fromLeft ? count : 0, source.Count - count);
        if (keepsOrder && fromLeft == toLeft)
        {
            elements.Reverse();
        }

        elements.ForEach(element => destination.Push(element, toLeft));

        // Unlike LMOVE, Redis's LMOVEM reports the pop of a rotation first.
        if (destination == source)
        {
            NotifyPop(source, fromLeft);
            source.Collection.MarkModified();
            NotifyPush(source, toLeft);
        }
        else
        {
            NotifyPush(destination, toLeft);
            NotifyPop(source, fromLeft);
        }

        // The reply lists the elements as they stand in the destination.
        return Reply.Array((toLeft ? Enumerable.Reverse(elements) : elements).Select(element => (Reply)element));
    }

    private static RedisList OpenDestination(Transaction txn, Arguments request, RedisList source)
    {
        // Unlike in Redis, a move works above the quota, so that the workers of a reliable queue can drain it.
        txn.Growth.IsAddingData = false;

        // A rotation must use one RedisList for both ends, because each instance has its own copy of the metadata.
        return request[1].Span.SequenceEqual(request[2].Span) ? source : RedisList.FindOrCreate(txn, request[2]);
    }
}
