using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>Converts replies to Lua values, by the "data type conversion" rules of Redis's Lua API.</summary>
internal static class ReplyConverter
{
    // Short strings repeat, such as the names of keys and fields. Like Lua, all scripts share one copy of each.
    private const int MaxInternedLength = 63;

    private static readonly string?[] InternedStrings = new string?[1 << 12];

    /// <summary>Converts a command's reply into the result of <c>redis.call</c>.</summary>
    public static LuaValue ToLua(ScriptContext context, Reply reply)
    {
        context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        reply = reply.For(context.IsResp3);
        if (reply.HasEncodedItems)
        {
            return AggregateToLua(context, reply);
        }

        context.DeclareString(reply.Text.Length);
        context.Reserve((long)reply.Text.Length * sizeof(char));
        var isResp3 = context.IsResp3;
        var text = ToLuaString(reply.Text.Span);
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
    public static Reply CreateSingleLineReply(ReplyKind kind, string text)
    {
        var line = Encoding.Latin1.GetBytes(text);
        line.AsSpan().Replace((byte)'\r', (byte)' ');
        line.AsSpan().Replace((byte)'\n', (byte)' ');
        return new Reply(kind, Text: line);
    }

    /// <summary>Converts bytes to a Lua string, which has one character for each.</summary>
    public static string ToLuaString(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length is 0 or > MaxInternedLength)
        {
            return Encoding.Latin1.GetString(bytes);
        }

        var hash = new HashCode();
        hash.AddBytes(bytes);
        ref var slot = ref InternedStrings[hash.ToHashCode() & (InternedStrings.Length - 1)];
        return slot is { } interned && Ascii.Equals(bytes, interned)
            ? interned
            : slot = Encoding.Latin1.GetString(bytes);
    }

    private static LuaTable AggregateToLua(ScriptContext context, Reply reply)
    {
        var isResp3 = context.IsResp3;
        var replies = context.DecodeItems(reply);
        context.Reserve((long)replies.Length * HeapTracer.ValueBytes);
        if (reply.Kind == ReplyKind.Array || (!isResp3 && reply.Kind != ReplyKind.MapOrPairs))
        {
            var array = new LuaTable(Math.Max(replies.Length, 2), 0); // With less, it would start at 8.
            for (var i = 0; i < replies.Length; i++)
            {
                array[i + 1] = ToLua(context, replies[i]);
            }

            return array;
        }

        var items = replies.Select(item => ToLua(context, item));
        return reply.Kind switch
        {
            ReplyKind.Map or ReplyKind.MapOrPairs when isResp3 =>
                CreateTaggedTable("map", LuaFactory.CreateTable(items.Chunk(2).Select(pair => (pair[0], pair[1])))),
            ReplyKind.Set =>
                CreateTaggedTable("set", LuaFactory.CreateTable(items.Select(item => (item, (LuaValue)true)))),
            ReplyKind.Pairs or ReplyKind.MapOrPairs =>
                LuaFactory.CreateArray(items.Chunk(2).Select(pair => (LuaValue)LuaFactory.CreateArray(pair))),
            _ => LuaFactory.CreateArray(items),
        };
    }
}
