using System.Runtime.CompilerServices;
using System.Text.Json;
using Lua;

namespace KvStore.Scripting;

/// <summary>The library <c>cjson</c>.</summary>
internal static class JsonLibrary
{
    /// <summary>What stands for null: nil would leave a hole.</summary>
    public static readonly LuaValue Null = LuaValue.FromObject(new object());

    public const int DepthMax = 1_000;

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("null", Null),
        .. LuaCall.CreateFunctions(
            ("encode", Encode), ("decode", Decode), ("encode_sparse_array", SetSparse),
            ("encode_number_precision", static call =>
                call.Return(Json(call).Digits = Math.Clamp(call.GetInt32(0, Json(call).Digits), 1, 17))),
            ("encode_max_depth",
                static call => call.Return(Json(call).EncodeDepth = DepthOf(call, Json(call).EncodeDepth))),
            ("decode_max_depth",
                static call => call.Return(Json(call).DecodeDepth = DepthOf(call, Json(call).DecodeDepth))),
            ("encode_invalid_numbers", static call =>
                call.Return(Json(call).TakesInvalid = call.Count > 0 ? call[0].ToBoolean() : Json(call).TakesInvalid)),
            ("encode_keep_buffer", Ignore), ("decode_invalid_numbers", Ignore)),
    ];

    private static CjsonOptions Json(LuaCall call) => call.ScriptRun.Json;

    private static int DepthOf(LuaCall call, int before) => Math.Clamp(call.GetInt32(0, before), 1, DepthMax);

    private static int Ignore(LuaCall call) => call.Return(call[0]);

    private static int SetSparse(LuaCall call)
    {
        var options = Json(call);
        options.MakesSparseObjects = call.Count > 0 ? call[0].ToBoolean() : options.MakesSparseObjects;
        (options.SparseRatio, options.SparseFrom) =
            (call.GetInt32(1, options.SparseRatio), call.GetInt32(2, options.SparseFrom));
        return call.Return(options.MakesSparseObjects, options.SparseRatio, options.SparseFrom);
    }

    private static int Encode(LuaCall call) =>
        call.ReturnText(Encode(WithOne(call), new StringBuilder(), call[0], depth: 0).ToString());

    private static LuaCall WithOne(LuaCall call) => call.Count == 1 ? call
        : throw call.Error($"bad argument #1 to '{call.State.GetCurrentFrame().Function.Name}' (expected 1 argument)");

    private static StringBuilder Encode(LuaCall call, StringBuilder to, LuaValue value, int depth)
    {
        call.CheckGrowing(to.Length);
        return value.Type switch
        {
            LuaValueType.String => EncodeText(to, value.Read<string>()),
            LuaValueType.Number => to.Append(
                double.IsFinite(value.Read<double>()) || Json(call).TakesInvalid
                    ? NumberFormat.General(value.Read<double>(), Json(call).Digits)
                    : throw call.Error("Cannot serialise number: must not be NaN or Inf")),
            LuaValueType.Boolean => to.Append(value.Read<bool>() ? "true" : "false"),
            LuaValueType.Table when depth < Json(call).EncodeDepth =>
                EncodeTable(call, to, value.Read<LuaTable>(), depth + 1),
            LuaValueType.Table => throw call.Error($"Cannot serialise, excessive depth ({depth + 1})"),
            _ when value == LuaValue.Nil || value == Null => to.Append("null"),
            _ => throw call.Error($"Cannot serialise {value.TypeToString()}: type not supported"),
        };
    }

    private static StringBuilder EncodeTable(LuaCall call, StringBuilder to, LuaTable table, int depth)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        call.ScriptRun.Charge(1);
        if (LengthOf(call, table) is > 0 and var length)
        {
            for (var i = 1; i <= length; i++)
            {
                Encode(call, to.Append(i == 1 ? '[' : ','), table[i], depth);
            }

            return to.Append(']');
        }

        var sign = '{';
        foreach (var (key, value) in table)
        {
            var name = LuaCall.TextOf(key)
                ?? throw call.Error("Cannot serialise table: table key must be a number or string");
            Encode(call, EncodeText(to.Append(sign), name).Append(':'), value, depth);
            sign = ',';
        }

        return to.Append(sign == '{' ? "{}" : "}");
    }

    // Of an array; 0 for an object.
    private static int LengthOf(LuaCall call, LuaTable table)
    {
        var length = 0;
        var count = 0;
        var options = Json(call);
        foreach (var (key, _) in table)
        {
            if (key.Type != LuaValueType.Number || !key.TryRead<int>(out var index) || index < 1)
            {
                return 0;
            }

            length = Math.Max(length, index);
            count = count + 1;
        }

        if (options.SparseRatio <= 0 || length <= options.SparseFrom || length <= (long)count * options.SparseRatio)
        {
            return length;
        }

        return options.MakesSparseObjects ? 0 : throw call.Error("Cannot serialise table: excessively sparse array");
    }

    private static StringBuilder EncodeText(StringBuilder to, string text)
    {
        to.Append('"');
        foreach (var sign in text)
        {
            _ = sign is '"' or '\\' or '/' ? to.Append('\\').Append(sign)
                : sign is >= ' ' and not '\x7F' ? to.Append(sign)
                : "\b\f\n\r\t".IndexOf(sign, StringComparison.Ordinal) is >= 0 and var at
                    ? to.Append('\\').Append("bfnrt"[at])
                : to.Append($"\\u{(int)sign:x4}");
        }

        return to.Append('"');
    }

    private static int Decode(LuaCall call)
    {
        var text = WithOne(call).GetString(0);
        call.CheckLength(text.Length);
        var reader = new Utf8JsonReader(
            Encoding.Latin1.GetBytes(text), new JsonReaderOptions { MaxDepth = Json(call).DecodeDepth });
        try
        {
            reader.Read();
            var value = DecodeValue(ref reader);
            reader.Read(); // Nothing may stand behind it.
            return call.Return(value);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException)
        {
            throw call.Error($"Expected value but found invalid token at character {reader.BytesConsumed + 1}");
        }
    }

    private static LuaValue DecodeValue(ref Utf8JsonReader reader)
    {
        switch (reader.TokenType)
        {
            case JsonTokenType.String or JsonTokenType.PropertyName:
                return DecodeText(ref reader);
            case JsonTokenType.Number:
                return reader.GetDouble();
            case JsonTokenType.StartArray:
                var array = new LuaTable(0, 0);
                for (var i = 1; reader.Read() && reader.TokenType != JsonTokenType.EndArray; i++)
                {
                    array[i] = DecodeValue(ref reader);
                }

                return array;
            case JsonTokenType.StartObject:
                var table = new LuaTable(0, 4);
                while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
                {
                    var name = DecodeText(ref reader);
                    reader.Read();
                    table[name] = DecodeValue(ref reader);
                }

                return table;
            default:
                return reader.TokenType == JsonTokenType.Null ? Null : reader.GetBoolean();
        }
    }

    private static string DecodeText(ref Utf8JsonReader reader)
    {
        if (!reader.ValueIsEscaped)
        {
            return Encoding.Latin1.GetString(reader.ValueSpan);
        }

        var bytes = new byte[reader.ValueSpan.Length];
        return Encoding.Latin1.GetString(bytes.AsSpan(0, reader.CopyString(bytes)));
    }
}

/// <summary>How a script wants its JSON.</summary>
internal sealed class CjsonOptions
{
    public int Digits { get; set; } = 14;

    public int EncodeDepth { get; set; } = JsonLibrary.DepthMax;

    public int DecodeDepth { get; set; } = JsonLibrary.DepthMax;

    /// <summary>Whether numbers that JSON does not know are written all the same.</summary>
    public bool TakesInvalid { get; set; }

    /// <summary>Whether arrays with many holes become objects, and are no error.</summary>
    public bool MakesSparseObjects { get; set; }

    /// <summary>How many times longer than the number of its items such an array is; 0 for never.</summary>
    public int SparseRatio { get; set; } = 2;

    /// <summary>Shorter ones are none.</summary>
    public int SparseFrom { get; set; } = 10;
}
