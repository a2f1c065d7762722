using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>Converts between Lua values and replies, by the "data type conversion" rules of Redis's Lua API.</summary>
internal static class ReplyConverter
{
    private const int MaxDepth = 100;

    /// <summary>Converts the value that a script returns into the reply for its client.</summary>
    public static Reply ToReply(ScriptContext context, LuaValue value, int depth = 0)
    {
        // Tables that refer to one another can expand exponentially, so the limits apply here too.
        context.Charge(0);
        return value.Type switch
        {
            LuaValueType.String => Encoding.Latin1.GetBytes(value.Read<string>()),
            LuaValueType.Number => LuaConvert.ToInt64(value.Read<double>()),
            LuaValueType.Boolean => value.Read<bool>() ? 1 : Reply.Null,
            LuaValueType.Table when depth == MaxDepth => Reply.Error("ERR reached lua stack limit"),
            LuaValueType.Table => TableToReply(context, value.Read<LuaTable>(), depth + 1),
            _ => Reply.Null,
        };
    }

    /// <summary>Converts a command's reply into the result of <c>redis.call</c>.</summary>
    public static LuaValue ToLua(ScriptContext context, Reply reply)
    {
        context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        if (reply.HasEncodedItems)
        {
            return AggregateToLua(context, reply);
        }

        context.DeclareString(reply.Text.Length);
        var isResp3 = context.IsResp3;
        var text = Encoding.Latin1.GetString(reply.Text.Span);
        return reply.Kind switch
        {
            ReplyKind.Status => CreateTaggedTable("ok", text),
            ReplyKind.Error => CreateTaggedTable("err", text),
            ReplyKind.Integer => reply.Number,
            ReplyKind.Null or ReplyKind.NullArray => isResp3 ? LuaValue.Nil : false,
            ReplyKind.Double when isResp3 => CreateTaggedTable("double", LuaConvert.AsNumber(text) ?? 0),
            ReplyKind.Bulk or ReplyKind.Verbatim or ReplyKind.Double => text,
            _ => AggregateToLua(context, reply),
        };
    }

    /// <summary>Creates a table such as <c>{ok = "PONG"}</c>, whose only key names a reply type.</summary>
    public static LuaTable CreateTaggedTable(string tag, LuaValue value) => new(0, 1) { [tag] = value };

    /// <summary>Creates a status or error reply from a Lua string. Line breaks would corrupt the protocol.</summary>
    public static Reply CreateSingleLineReply(ReplyKind kind, string text) =>
        new(kind, Text: Encoding.Latin1.GetBytes(text.Replace('\r', ' ').Replace('\n', ' ')));

    private static Reply TableToReply(ScriptContext context, LuaTable table, int depth)
    {
        if (table["err"].TryRead<string>(out var error))
        {
            return CreateSingleLineReply(ReplyKind.Error, error);
        }

        if (table["ok"].TryRead<string>(out var status))
        {
            return CreateSingleLineReply(ReplyKind.Status, status);
        }

        if (LuaConvert.IsNumber(table["double"], out var number))
        {
            return Reply.Double(Score.Format(number));
        }

        if (table["map"].TryRead<LuaTable>(out var map))
        {
            return Reply.Map([.. map.SelectMany(pair => new[] { ConvertItem(pair.Key), ConvertItem(pair.Value) })]);
        }

        if (table["set"].TryRead<LuaTable>(out var set))
        {
            return Reply.Set([.. set.Select(pair => ConvertItem(pair.Key))]);
        }

        // An array ends at its first nil.
        return Enumerable.Range(1, int.MaxValue)
            .Select(i => table[i])
            .TakeWhile(static item => item.Type != LuaValueType.Nil)
            .Select(ConvertItem)
            .ToArray();

        Reply ConvertItem(LuaValue value) => ToReply(context, value, depth);
    }

    private static LuaTable AggregateToLua(ScriptContext context, Reply reply)
    {
        var isResp3 = context.IsResp3;
        var items = reply.Items!.Select(item => ToLua(context, item));
        return reply.Kind switch
        {
            ReplyKind.Map or ReplyKind.MapOrPairs when isResp3 =>
                CreateTaggedTable("map", LuaFactory.CreateTable(items.Chunk(2).Select(pair => (pair[0], pair[1])))),
            ReplyKind.Set when isResp3 =>
                CreateTaggedTable("set", LuaFactory.CreateTable(items.Select(item => (item, (LuaValue)true)))),
            ReplyKind.Pairs when isResp3 => CreateArrayOfPairs(items),
            ReplyKind.MapOrPairs => CreateArrayOfPairs(items),
            _ => LuaFactory.CreateArray(items),
        };
    }

    private static LuaTable CreateArrayOfPairs(IEnumerable<LuaValue> items) =>
        LuaFactory.CreateArray(items.Chunk(2).Select(pair => (LuaValue)LuaFactory.CreateArray(pair)));
}
