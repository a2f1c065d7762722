using System.Text.Json;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.JsonRequest;

namespace KvStore.Commands;

/// <summary>The commands that change the arrays of JSON documents.</summary>
internal static class JsonArrayCommands
{
    public static DataCommand[] All { get; } =
    [
        DeclareWrite("json.arrappend", arity: -3, addsData: true, Append),
        DeclareWrite("json.arrinsert", arity: -5, addsData: true, Insert),
        DeclareWrite("json.arrpop", arity: -2, addsData: false, Pop),
        DeclareWrite("json.arrtrim", arity: 5, addsData: false, Trim),
    ];

    /// <summary><c>JSON.ARRAPPEND key path value [value ...]</c></summary>
    private static Reply Append(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count < 4, request);
        return Add(txn, request, "json.arrappend", firstValue: 3, index: null);
    }

    /// <summary><c>JSON.ARRINSERT key path index value [value ...]</c></summary>
    private static Reply Insert(Transaction txn, Arguments request) =>
        Add(txn, request, "json.arrinsert", firstValue: 4, request.GetInteger(3));

    private static Reply Add(Transaction txn, Arguments request, string eventName, int firstValue, long? index)
    {
        var values = Enumerable.Range(firstValue, request.Count - firstValue)
            .Select(position => request.GetJson(txn, position))
            .ToList();
        var deepest = values.MaxBy(value => value.Depth);
        return ChangeArrays(txn, request, eventName, (array, count) =>
        {
            var position = (index < 0 ? index + count : index) ?? count;
            CommandException.ThrowIf(position < 0 || position > count, "ERR index out of bounds");
            array.CheckRoomFor(deepest, levels: 1);
            array.Insert((int)position, values.Select(value => value.Bytes));
            return count + values.Count;
        });
    }

    /// <summary><c>JSON.ARRPOP key [path [index]]</c>. An index beyond an end stands for that end.</summary>
    private static Reply Pop(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count > 4, request);
        var index = request.GetOptionalInteger(3) ?? -1;
        return ChangeArrays(txn, request, "json.arrpop", (array, count) =>
        {
            if (count == 0)
            {
                return Reply.Null;
            }

            var item = array[Clamp(index, count)];
            var text = item.ToText();
            item.Remove();
            return text;
        });
    }

    /// <summary><c>JSON.ARRTRIM key path start stop</c>, which keeps both.</summary>
    private static Reply Trim(Transaction txn, Arguments request)
    {
        var start = request.GetInteger(3);
        var stop = request.GetInteger(4);
        return ChangeArrays(txn, request, "json.arrtrim", (array, count) =>
        {
            if (count > 0)
            {
                array.Keep(start >= count ? count : Clamp(start, count), Clamp(stop, count) + 1);
            }

            return array.Count;
        });
    }

    private static int Clamp(long index, int count) => (int)Math.Clamp(index < 0 ? index + count : index, 0, count - 1);

    // The change receives each array and its length.
    private static Reply ChangeArrays(
        Transaction txn, Arguments request, string eventName, Func<JsonItem, int, Reply> change)
    {
        var path = request.GetPath(txn, 2);
        return ChangeEach(
            request.GetDocument(txn),
            path,
            eventName,
            $"{NoPath} or not an array",
            item => item.Kind == JsonValueKind.Array ? change(item, item.Count) : (Reply?)null);
    }
}
