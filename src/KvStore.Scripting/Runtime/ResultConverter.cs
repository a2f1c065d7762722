using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Converts the value that a script returns into the reply for its client, by the "data type conversion" rules of
/// Redis's Lua API. It empties long arrays as it goes, so that the script need not have room for both at once.
/// </summary>
internal struct ResultConverter(ScriptContext context)
{
    private const int MaxDepth = 100;
    private const int MinEmptiedLength = 1_000;
    private const int MaxEncodedBytes = 4 << 10;
    private const int ItemBytes = 48; // The size of a Reply.
    private const int ArrayBytes = 24;

    private static readonly Reply TooDeep = Reply.Error("ERR reached lua stack limit");

    private Dictionary<LuaTable, Reply>? _emptied; // A result can contain one table many times.

    /// <param name="depth">The number of tables around the value.</param>
    public Reply Convert(LuaValue value, int depth = 0)
    {
        // Tables that refer to one another can expand exponentially, so the limits apply here too.
        context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        switch (value.Type)
        {
            case LuaValueType.String:
                var text = value.Read<string>();
                Hold(text.Length);
                return Encoding.Latin1.GetBytes(text);
            case LuaValueType.Number:
                return LuaConvert.ToInt64(value.Read<double>());
            case LuaValueType.Boolean when value.Read<bool>():
                return 1;
            case LuaValueType.Boolean when context.IsResp3:
                return 0;
            case LuaValueType.Table when depth == MaxDepth:
                return TooDeep;
            case LuaValueType.Table:
                var table = value.Read<LuaTable>();
                var status = ConvertLine(table["err"], ReplyKind.Error) ?? ConvertLine(table["ok"], ReplyKind.Status);
                if (status is not null)
                {
                    return status.Value;
                }

                using (context.Hold(table))
                {
                    return ConvertTable(table, depth + 1);
                }

            default:
                return Reply.Null;
        }
    }

    private static int GetHeight(Reply reply) =>
        reply.HasEncodedItems ? 1 : reply.Items is { } items ? 1 + items.Select(GetHeight).DefaultIfEmpty().Max() : 0;

    // Returns null unless the value is a string.
    private readonly Reply? ConvertLine(LuaValue value, ReplyKind kind)
    {
        if (!value.TryRead<string>(out var text))
        {
            return null;
        }

        Hold(text.Length);
        return ReplyConverter.CreateSingleLineReply(kind, text);
    }

    private Reply ConvertTable(LuaTable table, int depth)
    {
        context.ChargeIfDue(); // The previous table may have been large, and yet have had few items.
        if (LuaConvert.IsNumber(table["double"], out var number))
        {
            Hold(Score.MaxTextBytes);
            return Reply.Double(Score.Format(number));
        }

        if (ConvertLine(table["big_number"], ReplyKind.Bulk) is { } digits)
        {
            return digits;
        }

        if (table["verbatim_string"].TryRead<LuaTable>(out var verbatim)
            && verbatim["format"].Type == LuaValueType.String
            && verbatim["string"].TryRead<string>(out var text))
        {
            Hold(text.Length);
            return new Reply(ReplyKind.Verbatim, Text: Encoding.Latin1.GetBytes(text));
        }

        if (table["map"].TryRead<LuaTable>(out var map))
        {
            var emptiedPairs = FindEmptied(map, depth)?.Items?.SelectMany(static (item, i) => new[] { i + 1, item });
            var pairs = map.SelectMany(static pair => new[] { pair.Key, pair.Value });
            return Reply.Map([.. emptiedPairs ?? [], .. ConvertAll(pairs, depth)]);
        }

        if (table["set"].TryRead<LuaTable>(out var set))
        {
            var emptiedKeys = FindEmptied(set, depth)?.Items?.Select(static (_, i) => (Reply)(i + 1));
            return Reply.Set([.. emptiedKeys ?? [], .. ConvertAll(set.Select(static pair => pair.Key), depth)]);
        }

        return FindEmptied(table, depth) ?? ConvertArray(table, depth);
    }

    // Returns what the array part of a table was converted to, or null if the table still has it.
    private readonly Reply? FindEmptied(LuaTable table, int depth)
    {
        if (_emptied is null || !_emptied.TryGetValue(table, out var converted))
        {
            return null;
        }

        Hold(converted.EstimateMemoryBytes()); // It is going to be sent again.
        return depth + GetHeight(converted) > MaxDepth + 1 ? TooDeep : converted;
    }

    private Reply[] ConvertAll(IEnumerable<LuaValue> source, int depth)
    {
        Hold(source.LongCount() * ItemBytes);
        var values = source.ToArray(); // A conversion can empty the table.
        var items = new Reply[values.Length];
        for (var i = 0; i < items.Length; i++)
        {
            items[i] = Convert(values[i], depth);
        }

        return items;
    }

    private Reply ConvertArray(LuaTable table, int depth)
    {
        // An array ends at its first nil.
        var length = 0;
        var textBytes = 0L;
        for (; table[length + 1] is { Type: not LuaValueType.Nil } item; length++)
        {
            textBytes += item.Type == LuaValueType.String ? item.Read<string>().Length : MaxEncodedBytes + 1;
        }

        if (length is > 0 and < MinEmptiedLength && textBytes <= MaxEncodedBytes)
        {
            return EncodeStrings(table, length, (int)textBytes);
        }

        Hold((long)length * ItemBytes);
        var items = new Reply[length];
        var isEmptied = length >= MinEmptiedLength;
        if (isEmptied)
        {
            _emptied ??= [];
            _emptied[table] = TooDeep; // For a table that contains itself.
        }

        for (var i = 0; i < length; i++)
        {
            context.MeasureIfScheduled();
            items[i] = Convert(table[i + 1], depth);
            if (isEmptied)
            {
                table.Store(i + 1, LuaValue.Nil);
            }
        }

        return isEmptied ? _emptied![table] = items : items;
    }

    // Short strings, such as the fields of a hash, take a fraction of the memory if they are encoded at once.
    private readonly Reply EncodeStrings(LuaTable table, int length, int textBytes)
    {
        context.ChargeNanoseconds((long)length * ScriptContext.NanosecondsPerValue);
        var strings = new BulkArrayBuilder();
        var buffer = ArrayPool<byte>.Shared.Rent(textBytes);
        for (var i = 1; i <= length; i++)
        {
            // The array is short enough for the builder to copy each string.
            strings.Add(buffer.AsMemory(0, Encoding.Latin1.GetBytes(table[i].Read<string>(), buffer)));
        }

        ArrayPool<byte>.Shared.Return(buffer);
        var reply = strings.Build();
        Hold(reply.Text.Length);
        return reply;
    }

    // Counts an array of the reply, which is about to be allocated.
    private readonly void Hold(long bytes)
    {
        context.HoldReply(ArrayBytes + bytes);
        context.ChargeNanoseconds(bytes);
    }
}
