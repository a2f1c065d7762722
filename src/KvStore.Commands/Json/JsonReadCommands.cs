using System.Text.Json;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.JsonRequest;

namespace KvStore.Commands;

/// <summary>
/// The commands that read JSON documents. Whether a missing key or path is an error or a null differs from one to the
/// next, and with the kind of path, as it does in Redis.
/// </summary>
internal static class JsonReadCommands
{
    public static DataCommand[] All { get; } =
    [
        DeclareRead("json.get", arity: -2, Get),
        DeclareRead("json.mget", arity: -3, MultiGet, KeySpec.Range(1, -2, KeyAccess.Read)),
        DeclareRead("json.type", arity: -2, Type),
        DeclareRead("json.strlen", arity: -2, StringLength),
        DeclareRead("json.arrlen", arity: -2, ArrayLength),
        DeclareRead("json.arrindex", arity: -4, ArrayIndex),
        DeclareRead("json.objlen", arity: -2, ObjectLength),
        DeclareRead("json.objkeys", arity: -2, ObjectKeys),
        DeclareRead("json.resp", arity: -2, Resp),
        new("json.debug", arity: -2, CommandFlags.ReadOnly, AclCategories.Json, KeySpec.One(KeyAccess.Read, index: 2),
        [
            new("memory", arity: -3, AclCategories.Read, "MEMORY <key> [<path>]", WithJsonErrors(Memory)),
        ]),
    ];

    /// <summary>Converts a number to an integer or a double of RESP.</summary>
    public static Reply ToReply(ReadOnlySpan<byte> number) =>
        JsonNumber.AsInt64(number) ?? Reply.Double(Score.Format(JsonNumber.ToDouble(number)));

    /// <summary><c>JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...]</c></summary>
    private static Reply Get(Transaction txn, Arguments request)
    {
        ReadOnlyMemory<byte> indent = default, newline = default, space = default;
        List<(ReadOnlyMemory<byte> Text, JsonPath Path)> paths = [];
        for (var i = 2; i < request.Count; i++)
        {
            if (request.Is(i, "INDENT"u8))
            {
                indent = GetOptionValue(++i);
            }
            else if (request.Is(i, "NEWLINE"u8))
            {
                newline = GetOptionValue(++i);
            }
            else if (request.Is(i, "SPACE"u8))
            {
                space = GetOptionValue(++i);
            }
            else if (request.Is(i, "FORMAT"u8))
            {
                CommandException.ThrowIf(
                    !Ascii.EqualsIgnoreCase(GetOptionValue(++i).Span, "STRING"u8),
                    "ERR FORMAT supports only STRING. JSON.RESP returns a value's structure.");
            }
            else if (!request.Is(i, "NOESCAPE"u8))
            {
                paths.Add((request[i], request.GetPath(txn, i)));
            }
        }

        if (RedisJson.Find(txn, request[1]) is not { } document)
        {
            return Reply.Null;
        }

        var isLegacy = paths.TrueForAll(path => path.Path.IsLegacy);
        var text = paths.Count > 1
            ? ReadPaths(document, paths, isLegacy)
            : ReadExisting(document, paths is [var only] ? only.Path : JsonPath.Default, isLegacy);
        return indent.IsEmpty && newline.IsEmpty && space.IsEmpty
            ? text
            : JsonOutput.Format(document, text.Span, indent, newline, space);

        ReadOnlyMemory<byte> GetOptionValue(int index)
        {
            CommandException.ThrowIfWrongArity(index >= request.Count, request);
            return request[index];
        }
    }

    private static ReadOnlyMemory<byte> ReadExisting(RedisJson document, JsonPath path, bool isLegacy) =>
        JsonOutput.Read(document, path, isLegacy) ?? throw new CommandException(NoPath);

    // Returns an object with a member for each path.
    private static ReadOnlyMemory<byte> ReadPaths(
        RedisJson document, List<(ReadOnlyMemory<byte> Text, JsonPath Path)> paths, bool isLegacy)
    {
        var output = new JsonOutput(document);
        foreach (var (text, path) in paths.DistinctBy(path => path.Text, KeyComparer.Instance))
        {
            output.Add(output.Text.IsEmpty ? "{"u8 : ","u8).Add(JsonText.Quote(text.Span).Span).Add(":"u8);
            output.Add(ReadExisting(document, path, isLegacy).Span);
        }

        return output.Add("}"u8).Text;
    }

    /// <summary><c>JSON.MGET key [key ...] path</c>. A key of another type counts as missing.</summary>
    private static Reply MultiGet(Transaction txn, Arguments request)
    {
        var path = request.GetPath(txn, request.Count - 1);
        txn.Expect(request.Count - 2, request, static request => request.Rest.SkipLast(1));
        var replies = new Reply[request.Count - 2];
        for (var i = 0; i < replies.Length; i++)
        {
            var key = request[i + 1];
            replies[i] = txn.Read(key.Span).Kind is JsonKind && RedisJson.Find(txn, key) is { } document
                ? JsonOutput.Read(document, path, path.IsLegacy)
                : Reply.Null;
        }

        return replies;
    }

    /// <summary><c>JSON.TYPE key [path]</c></summary>
    private static Reply Type(Transaction txn, Arguments request)
    {
        var reply = Describe(txn, request, 2, Reply.Null, Reply.Null, Reply.Null, (_, item) => item.Kind switch
        {
            JsonValueKind.Object => "object",
            JsonValueKind.Array => "array",
            JsonValueKind.String => "string",
            JsonValueKind.Number => JsonNumber.IsInteger(item.Scalar.Span) ? "integer" : "number",
            JsonValueKind.Null => "null",
            _ => "boolean",
        });
        return Reply.ByProtocol(reply, new[] { reply });
    }

    /// <summary><c>JSON.STRLEN key [path]</c>, in bytes.</summary>
    private static Reply StringLength(Transaction txn, Arguments request) => Describe(
        txn, request, 2, Reply.Error(NoKey), Reply.Null, Reply.Error(NoPath),
        (_, item) => item.Kind == JsonValueKind.String ? JsonText.Unquote(item.Scalar).Length : (Reply?)null,
        WrongKind("string"));

    /// <summary><c>JSON.ARRLEN key [path]</c></summary>
    private static Reply ArrayLength(Transaction txn, Arguments request) => Describe(
        txn, request, 2, Reply.Error(NoKey), Reply.Null, Reply.Error(NoPath),
        (_, item) => item.Kind == JsonValueKind.Array ? item.Count : (Reply?)null,
        $"{NoPath} or not an array");

    /// <summary><c>JSON.OBJLEN key [path]</c></summary>
    private static Reply ObjectLength(Transaction txn, Arguments request) => Describe(
        txn, request, 2, Reply.Error($"{NoPath} or not an object"), Reply.Null, Reply.Null,
        (_, item) => item.Kind == JsonValueKind.Object ? item.Count : (Reply?)null,
        WrongKind("object"));

    /// <summary><c>JSON.OBJKEYS key [path]</c></summary>
    private static Reply ObjectKeys(Transaction txn, Arguments request) => Describe(
        txn, request, 2, Reply.Error(NoKey), Reply.Null, Reply.Null,
        (_, item) => item.Kind == JsonValueKind.Object
            ? Reply.Array(item.Children.Select(member => ToBulk(txn, member.QuotedName)))
            : (Reply?)null,
        $"{NoPath} or not an object");

    /// <summary><c>JSON.ARRINDEX key path value [start [stop]]</c>. A stop of 0 stands for the end.</summary>
    private static Reply ArrayIndex(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count > 6, request);
        var value = request.GetJson(txn, 3);
        var start = request.GetOptionalInteger(4) ?? 0;
        var stop = request.GetOptionalInteger(5) ?? 0;
        var missing = Reply.Error(NoPath);
        return Describe(txn, request, 2, missing, missing, missing, FindIndex, WrongKind("array"));

        Reply? FindIndex(RedisJson document, JsonItem array)
        {
            if (array.Kind != JsonValueKind.Array)
            {
                return null;
            }

            var count = array.Count;
            var first = (int)Math.Max(start < 0 ? count + start : Math.Min(start, count - 1), 0);
            var end = (int)Math.Clamp(stop <= 0 ? count + stop : stop, 0, count);
            var wanted = JsonItem.Create(value, document);
            document.Charge(items: first);
            foreach (var (index, item) in array.Children.Index().Take(first..Math.Max(first, end)))
            {
                if (item.IsEqual(wanted, static (a, b) => a.SequenceEqual(b)))
                {
                    return index;
                }
            }

            return -1;
        }
    }

    /// <summary><c>JSON.RESP key [path]</c></summary>
    private static Reply Resp(Transaction txn, Arguments request)
    {
        return Describe(txn, request, 2, Reply.Null, Reply.Null, Reply.Error(NoPath), (_, item) => Convert(item));

        Reply Convert(JsonItem item)
        {
            txn.Budget.Steps++;
            txn.Budget.RemainingReadBytes -= ExecutionBudget.ElementOverheadBytes;
            return item.Kind switch
            {
                _ when txn.Budget.IsTooLarge => Reply.Null,
                JsonValueKind.Object => Reply.Array(item.Children
                    .SelectMany(member => (Reply[])[ToBulk(txn, member.QuotedName), Convert(member)])
                    .Prepend(Reply.Status("{"))),
                JsonValueKind.Array => Reply.Array(item.Children.Select(Convert).Prepend(Reply.Status("["))),
                JsonValueKind.String => ToBulk(txn, item.Scalar),
                JsonValueKind.Number => ToReply(item.Scalar.Span),
                JsonValueKind.Null => Reply.Null,
                _ => new Reply(ReplyKind.Status, Text: item.Scalar),
            };
        }
    }

    /// <summary><c>JSON.DEBUG MEMORY key [path]</c>, which is the length of the text</summary>
    private static Reply Memory(Transaction txn, Arguments request) =>
        Describe(txn, request, 3, Array.Empty<Reply>(), 0, Reply.Error(NoPath), (_, item) => item.ToText().Length);

    private static Reply ToBulk(Transaction txn, ReadOnlyMemory<byte> quoted)
    {
        const int BytesPerStep = 1 << 10;
        txn.Budget.Steps += quoted.Length / BytesPerStep;
        txn.Budget.RemainingReadBytes -= ExecutionBudget.ElementOverheadBytes + quoted.Length;
        return txn.Budget.IsTooLarge ? Reply.Null : JsonText.Unquote(quoted);
    }

    /// <summary>Replies with something about each match or, for a legacy path, about the first.</summary>
    /// <param name="pathIndex">Where the path is, if the request has one. The key precedes it.</param>
    /// <param name="noKey">The reply if the key does not exist.</param>
    /// <param name="legacyNoKey">The reply then for a legacy path.</param>
    /// <param name="legacyNoMatch">The reply if a legacy path has no match.</param>
    /// <param name="describe">Returns null for a value of another kind.</param>
    /// <param name="legacyWrongKind">The error if a legacy path's match is such a value.</param>
    private static Reply Describe(
        Transaction txn,
        Arguments request,
        int pathIndex,
        Reply noKey,
        Reply legacyNoKey,
        Reply legacyNoMatch,
        Func<RedisJson, JsonItem, Reply?> describe,
        string legacyWrongKind = NoPath)
    {
        var path = request.GetPath(txn, pathIndex);
        if (RedisJson.Find(txn, request[pathIndex - 1]) is not { } document)
        {
            return path.IsLegacy ? legacyNoKey : noKey;
        }

        var matches = path.Select(document);
        if (path.IsLegacy)
        {
            return matches is [] ? legacyNoMatch : describe(document, matches[0]) ?? Reply.Error(legacyWrongKind);
        }

        document.Charge(memoryBytes: (long)matches.Count * ExecutionBudget.ElementOverheadBytes);
        return Reply.Array(matches.Select(match =>
        {
            document.Charge(items: 1, bytes: match.Scalar.Length / 4);
            return describe(document, match) ?? Reply.Null;
        }));
    }
}
