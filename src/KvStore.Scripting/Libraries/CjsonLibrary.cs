using System.Text.Json;
using Lua;

namespace KvStore.Scripting;

/// <summary>The <c>cjson</c> library.</summary>
internal static class CjsonLibrary
{
    private const int MaxNumberPrecision = 17;
    private const string ArrayMarker = "__is_cjson_array";
    private const int MaxIndexChain = 100; // As in Lua.

    /// <summary><c>cjson.null</c>, which represents JSON's null because a table cannot hold nil.</summary>
    public static readonly LuaValue Null = LuaValue.FromObject(new object());

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
    [
        ("null", Null),
        .. LuaFactory.CreateFunctions(
            ("encode", Encode),
            ("decode", Decode),
            ("encode_sparse_array", ConfigureSparseArrays),
            ("encode_number_precision", static call =>
                ConfigureLimit(call, ref call.Context.CjsonOptions.NumberPrecision, MaxNumberPrecision)),
            ("encode_max_depth", static call =>
                ConfigureLimit(call, ref call.Context.CjsonOptions.MaxEncodeDepth, CjsonOptions.MaxDepth)),
            ("decode_max_depth", static call =>
                ConfigureLimit(call, ref call.Context.CjsonOptions.MaxDecodeDepth, CjsonOptions.MaxDepth)),
            ("encode_invalid_numbers", static call =>
                call.Return(ConfigureFlag(call, ref call.Context.CjsonOptions.EncodeInvalidNumbers))),
            ("decode_array_with_array_mt", ConfigureArrayMetatable),
            ("encode_keep_buffer", IgnoreSetting),
            ("decode_invalid_numbers", IgnoreSetting)),
    ];

    // Marks a decoded array, so that it is encoded as one even if it is empty. All scripts share this table.
    private static readonly LuaTable ArrayMetatable = new(0, 0)
    {
        Metatable = ReadOnlyTable.CreateMetatable(new LuaTable(0, 1) { [ArrayMarker] = true }),
    };

    private static int ConfigureArrayMetatable(LuaCall call)
    {
        call.CheckArgument(call.Count <= 1, 1, "found too many arguments");
        return call.Return(ConfigureFlag(call, ref call.Context.CjsonOptions.MarkDecodedArrays));
    }

    private static int ConfigureSparseArrays(LuaCall call)
    {
        var options = call.Context.CjsonOptions;
        var converts = ConfigureFlag(call, ref options.ConvertSparseArrays);
        var ratio = call.GetInt32(1, options.SparseRatio);
        var safeLength = call.GetInt32(2, options.SparseSafeLength);
        options.SparseRatio = ratio;
        options.SparseSafeLength = safeLength;
        return call.Return(converts, ratio, safeLength);
    }

    private static int ConfigureLimit(LuaCall call, ref int setting, int max)
    {
        setting = Math.Clamp(call.GetInt32(0, setting), 1, max);
        return call.Return(setting);
    }

    private static bool ConfigureFlag(LuaCall call, ref bool setting)
    {
        setting = call[0].Type switch
        {
            LuaValueType.Nil => setting,
            LuaValueType.Boolean => call[0].ToBoolean(),
            _ => call.GetString(0) switch
            {
                "off" => false,
                "on" => true,
                "null" when call.FunctionName.EndsWith("invalid_numbers", StringComparison.Ordinal) => true,
                _ => throw call.ArgumentError(0, "invalid option"),
            },
        };
        return setting;
    }

    private static int IgnoreSetting(LuaCall call) => call.Return(call[0]);

    private static int Encode(LuaCall call)
    {
        call.CheckArgument(call.Count == 1, 0, "expected 1 argument");
        var output = new StringBuilder();
        EncodeValue(call, output, call[0], depth: 0);
        return call.Return(call.CreateString(output));
    }

    private static void EncodeValue(LuaCall call, StringBuilder output, LuaValue value, int depth)
    {
        call.CheckStringLength(output.Length);
        call.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        switch (value.Type)
        {
            case LuaValueType.String:
                EncodeString(call.Context, output, value.Read<string>());
                break;
            case LuaValueType.Number:
                EncodeNumber(call, output, value.Read<double>());
                break;
            case LuaValueType.Boolean:
                output.Append(value.Read<bool>() ? "true" : "false");
                break;
            case LuaValueType.Table:
                EncodeTable(call, output, value.Read<LuaTable>(), depth + 1);
                break;
            case var _ when value == LuaValue.Nil || value == Null:
                output.Append("null");
                break;
            default:
                throw call.Error($"Cannot serialise {value.TypeToString()}: type not supported");
        }
    }

    private static void EncodeNumber(LuaCall call, StringBuilder output, double number)
    {
        var options = call.Context.CjsonOptions;
        call.ThrowIf(
            !double.IsFinite(number) && !options.EncodeInvalidNumbers,
            "Cannot serialise number: must not be NaN or Inf");
        output.Append(NumberFormat.General(number, options.NumberPrecision));
    }

    private static void EncodeTable(LuaCall call, StringBuilder output, LuaTable table, int depth)
    {
        if (depth > call.Context.CjsonOptions.MaxEncodeDepth)
        {
            throw call.Error($"Cannot serialise, excessive nesting ({depth})");
        }

        call.EnsureStack();
        call.Context.Charge(1);
        var isMarked = IsMarkedAsArray(table);
        var arrayLength = isMarked ? LuaOperators.GetLength(table) : GetArrayLength(call, table);
        if (arrayLength == 0 && !isMarked)
        {
            EncodeObject(call, output, table, depth);
            return;
        }

        output.Append('[');
        for (var i = 1; i <= arrayLength; i++)
        {
            output.Append(i == 1 ? "" : ",");
            EncodeValue(call, output, table[i], depth);
        }

        output.Append(']');
    }

    // The metatable can inherit the marker, as the read-only one of decoded arrays does.
    private static bool IsMarkedAsArray(LuaTable table)
    {
        var source = Metatables.Get(table);
        for (var depth = 0; source is not null && depth < MaxIndexChain; depth++)
        {
            if (source[ArrayMarker] is { Type: not LuaValueType.Nil } marker)
            {
                return marker.ToBoolean();
            }

            var next = Metatables.Find(source, "__index");
            source = next?.Type == LuaValueType.Table ? next.Value.Read<LuaTable>() : null;
        }

        return false;
    }

    private static void EncodeObject(LuaCall call, StringBuilder output, LuaTable table, int depth)
    {
        output.Append('{');
        var separator = "";
        foreach (var (key, value) in table)
        {
            var name = LuaConvert.AsString(key)
                ?? throw call.Error("Cannot serialise table: table key must be a number or string");
            output.Append(separator);
            EncodeString(call.Context, output, name);
            output.Append(':');
            EncodeValue(call, output, value, depth);
            separator = ",";
        }

        output.Append('}');
    }

    /// <summary>Returns the table's highest index if it is encoded as an array, or 0 if as an object.</summary>
    private static int GetArrayLength(LuaCall call, LuaTable table)
    {
        var length = 0;
        var itemCount = 0L;
        foreach (var (key, _) in table)
        {
            if (key.Type != LuaValueType.Number || !key.TryRead<int>(out var index) || index < 1)
            {
                return 0;
            }

            length = Math.Max(length, index);
            itemCount++;
        }

        var options = call.Context.CjsonOptions;
        if (options.SparseRatio <= 0 || length <= options.SparseSafeLength || length <= itemCount * options.SparseRatio)
        {
            return length;
        }

        return options.ConvertSparseArrays ? 0 : throw call.Error("Cannot serialise table: excessively sparse array");
    }

    private static void EncodeString(ScriptContext context, StringBuilder output, string text)
    {
        output.Append('"');
        foreach (var c in text)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            _ = c switch
            {
                '"' or '\\' or '/' => output.Append('\\').Append(c),
                >= ' ' and not '\x7F' => output.Append(c),
                '\b' => output.Append(@"\b"),
                '\f' => output.Append(@"\f"),
                '\n' => output.Append(@"\n"),
                '\r' => output.Append(@"\r"),
                '\t' => output.Append(@"\t"),
                _ => output.Append(CultureInfo.InvariantCulture, $"\\u{(int)c:x4}"),
            };
        }

        output.Append('"');
    }

    private static int Decode(LuaCall call)
    {
        call.CheckArgument(call.Count == 1, 0, "expected 1 argument");
        var text = call.GetString(0);
        call.Context.Reserve(text.Length);
        var readerOptions = new JsonReaderOptions { MaxDepth = call.Context.CjsonOptions.MaxDecodeDepth };
        var reader = new Utf8JsonReader(Encoding.Latin1.GetBytes(text), readerOptions);
        try
        {
            reader.Read();
            var value = DecodeValue(call, ref reader);
            reader.Read(); // Throws if anything follows the value.
            return call.Return(value);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException)
        {
            throw call.Error($"Expected value but found invalid token at character {reader.BytesConsumed + 1}");
        }
    }

    private static LuaValue DecodeValue(LuaCall call, ref Utf8JsonReader reader) => reader.TokenType switch
    {
        JsonTokenType.String => DecodeString(call, ref reader),
        JsonTokenType.Number => reader.GetDouble(),
        JsonTokenType.StartArray => DecodeArray(call, ref reader),
        JsonTokenType.StartObject => DecodeObject(call, ref reader),
        JsonTokenType.Null => Null,
        _ => reader.GetBoolean(),
    };

    private static LuaTable DecodeArray(LuaCall call, ref Utf8JsonReader reader)
    {
        call.EnsureStack();
        var context = call.Context;
        var array = new LuaTable(0, 0) { Metatable = context.CjsonOptions.MarkDecodedArrays ? ArrayMetatable : null };
        for (var i = 1; reader.Read() && reader.TokenType != JsonTokenType.EndArray; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            array.Store(i, DecodeValue(call, ref reader));
        }

        return array;
    }

    private static LuaTable DecodeObject(LuaCall call, ref Utf8JsonReader reader)
    {
        call.EnsureStack();
        var context = call.Context;
        var table = new LuaTable(0, 4);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            var name = DecodeString(call, ref reader);
            reader.Read();
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            table[name] = DecodeValue(call, ref reader);
        }

        return table;
    }

    // The reader's own methods would insist on UTF-8, but a Lua string holds any bytes.
    private static string DecodeString(LuaCall call, ref Utf8JsonReader reader)
    {
        var rest = reader.ValueSpan;
        call.ChargeCopy(rest.Length);
        if (!reader.ValueIsEscaped)
        {
            return Encoding.Latin1.GetString(rest);
        }

        var bytes = new ArrayBufferWriter<byte>(rest.Length);
        while (rest.IndexOf((byte)'\\') is >= 0 and var start)
        {
            call.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            bytes.Write(rest[..start]);
            rest = rest[start..];
            var character = ReadEscape(ref rest);
            if (!Rune.TryCreate(character, out var rune)
                && !(rest.StartsWith("\\u"u8) && Rune.TryCreate(character, ReadEscape(ref rest), out rune)))
            {
                throw new FormatException("A surrogate is not part of a pair.");
            }

            bytes.Advance(rune.EncodeToUtf8(bytes.GetSpan(rune.Utf8SequenceLength)));
        }

        bytes.Write(rest);
        return Encoding.Latin1.GetString(bytes.WrittenSpan);
    }

    // The reader has checked the form of the escape.
    private static char ReadEscape(ref ReadOnlySpan<byte> text)
    {
        var escape = text[..(text[1] == 'u' ? 6 : 2)];
        text = text[escape.Length..];
        return (char)escape[1] switch
        {
            'u' => (char)ushort.Parse(escape[2..], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture),
            'b' => '\b',
            'f' => '\f',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            var literal => literal,
        };
    }
}
