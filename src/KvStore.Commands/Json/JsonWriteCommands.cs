using System.Text.Json;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.JsonRequest;

namespace KvStore.Commands;

/// <summary>The commands that set, merge and delete JSON values of any kind.</summary>
internal static class JsonWriteCommands
{
    private const string NotAtRoot = "ERR new objects must be created at the root";

    public static DataCommand[] All { get; } =
    [
        DeclareWrite("json.set", arity: -4, addsData: true, Set),
        DeclareWrite("json.mset", arity: -4, addsData: true, MultiSet,
            KeySpec.Range(1, -1, KeyAccess.ReadWrite) with { Step = 3 }),
        DeclareWrite("json.merge", arity: -4, addsData: true, Merge),
        DeclareWrite("json.del", arity: -2, addsData: false, Delete),
        DeclareWrite("json.forget", arity: -2, addsData: false, Delete),
        DeclareWrite("json.clear", arity: -2, addsData: false, Clear),
    ];

    /// <summary><c>JSON.SET key path value [NX | XX] [FPHA BF16 | FP16 | FP32 | FP64]</c></summary>
    private static Reply Set(Transaction txn, Arguments request)
    {
        var options = request.ParseOptions(4, "NX", "XX", "FPHA 1");
        var mayReplace = !options.Has("NX");
        var mayAdd = !options.Has("XX");
        CommandException.ThrowIf(!mayReplace && !mayAdd);
        var path = request.GetPath(txn, 2);
        var value = request.GetJson(txn, 3, ParsePrecision(options.GetExcerpt("FPHA")));
        var document = RedisJson.Find(txn, request[1]);
        if (document is null ? !mayAdd : !TrySet(document, path, value, mayReplace, mayAdd))
        {
            return Reply.Null;
        }

        (document ?? Create(txn, request[1], path, value)).Save("json.set");
        return Reply.Ok;
    }

    private static FloatPrecision ParsePrecision(string? name) => name?.ToUpperInvariant() switch
    {
        null => FloatPrecision.None,
        "BF16" => FloatPrecision.BF16,
        "FP16" => FloatPrecision.FP16,
        "FP32" => FloatPrecision.FP32,
        "FP64" => FloatPrecision.FP64,
        _ => throw new CommandException("ERR invalid FPHA type"),
    };

    /// <summary><c>JSON.MSET key path value [key path value ...]</c>. Each triple sees the earlier ones.</summary>
    private static Reply MultiSet(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count % 3 != 1, request);
        var documents = new OrderedDictionary<ReadOnlyMemory<byte>, RedisJson>(KeyComparer.Instance);
        for (var i = 1; i < request.Count; i += 3)
        {
            var path = request.GetPath(txn, i + 1);
            var value = request.GetJson(txn, i + 2);
            var document = documents.GetValueOrDefault(request[i]) ?? RedisJson.Find(txn, request[i]);
            if (document is not null)
            {
                TrySet(document, path, value, mayReplace: true, mayAdd: true);
            }

            documents[request[i]] = document ?? Create(txn, request[i], path, value);
        }

        foreach (var document in documents.Values)
        {
            document.Save("json.mset");
        }

        return Reply.Ok;
    }

    /// <summary><c>JSON.MERGE key path value</c>, by RFC 7396.</summary>
    private static Reply Merge(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 4);
        var path = request.GetPath(txn, 2);
        var value = request.GetJson(txn, 3);
        if (RedisJson.Find(txn, request[1]) is not { } document)
        {
            Create(txn, request[1], path, value).Save("json.merge");
            return Reply.Ok;
        }

        var patch = JsonItem.Create(value, document);
        var matches = path.Select(document);
        foreach (var match in OutermostFirst(document, matches))
        {
            match.CheckRoomFor(value);
            Merge(document, match, patch);
        }

        var isMerged = matches.Count > 0 || TryAdd(document, path, value);
        document.Save("json.merge");
        return isMerged ? Reply.Ok : Reply.Null;
    }

    private static void Merge(RedisJson document, JsonItem target, JsonItem patch)
    {
        if (patch.Kind != JsonValueKind.Object || target.Kind != JsonValueKind.Object)
        {
            target.Replace(WithoutNulls(document, patch));
            return;
        }

        var find = target.PrepareToFind(patch.Count);
        foreach (var change in patch.Children)
        {
            var member = find(change.QuotedName);
            if (change.Kind == JsonValueKind.Null)
            {
                member?.Remove();
            }
            else if (member is null)
            {
                target.Add(change.QuotedName, WithoutNulls(document, change));
            }
            else
            {
                Merge(document, member, change);
            }
        }
    }

    // In a patch, a member that is null deletes. So it is left out where there is nothing to delete.
    private static ReadOnlyMemory<byte> WithoutNulls(RedisJson document, JsonItem patch)
    {
        if (patch.Kind != JsonValueKind.Object)
        {
            return patch.ToText();
        }

        var output = new JsonOutput(document).Add("{"u8);
        foreach (var member in patch.Children.Where(member => member.Kind != JsonValueKind.Null))
        {
            output.Add(output.Text.Length > 1 ? ","u8 : []).Add(member.QuotedName.Span).Add(":"u8);
            output.Add(WithoutNulls(document, member).Span);
        }

        return output.Add("}"u8).Text;
    }

    /// <summary><c>JSON.DEL key [path]</c>. As in Redis, a root that loses its last value is deleted too.</summary>
    private static Reply Delete(Transaction txn, Arguments request)
    {
        var path = request.GetPath(txn, 2);
        if (RedisJson.Find(txn, request[1]) is not { } document)
        {
            return 0;
        }

        var count = path.IsRoot ? 1 : 0;
        foreach (var match in OutermostFirst(document, path.IsRoot ? [] : path.Select(document)))
        {
            match.Remove();
            count++;
        }

        if (path.IsRoot || (count > 0 && document.Root.Count == 0))
        {
            txn.Delete(request[1]);
            txn.Notify(KeyspaceEventFlags.Module, "json.del", request[1]);
        }
        else
        {
            document.Save("json.del");
        }

        return count;
    }

    /// <summary><c>JSON.CLEAR key [path]</c>: empties arrays and objects, and sets numbers to 0.</summary>
    private static Reply Clear(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count > 3, request);
        var path = request.GetPath(txn, 2);
        var document = request.GetDocument(txn);
        var count = 0;
        foreach (var match in OutermostFirst(document, path.Select(document)))
        {
            var cleared = match.Kind switch
            {
                JsonValueKind.Object when match.Count > 0 => "{}"u8,
                JsonValueKind.Array when match.Count > 0 => "[]"u8,
                JsonValueKind.Number when JsonNumber.ToDouble(match.Scalar.Span) != 0 => "0"u8,
                _ => [],
            };
            if (!cleared.IsEmpty)
            {
                match.Replace(cleared.ToArray());
                count++;
            }
        }

        document.Save("json.clear");
        return count;
    }

    private static RedisJson Create(Transaction txn, ReadOnlyMemory<byte> key, JsonPath path, JsonText value) =>
        path.IsRoot ? RedisJson.Create(txn, key, value) : throw new CommandException(NotAtRoot);

    private static bool TrySet(RedisJson document, JsonPath path, JsonText value, bool mayReplace, bool mayAdd)
    {
        if (path.IsRoot)
        {
            if (mayReplace)
            {
                document.SetRoot(value);
            }

            return mayReplace;
        }

        var matches = mayReplace ? path.Select(document) : [];
        foreach (var match in OutermostFirst(document, matches))
        {
            match.CheckRoomFor(value);
            match.Replace(value.Bytes);
        }

        return matches.Count > 0 || (mayAdd && TryAdd(document, path, value));
    }

    // Only the last member of a path can be added, and only if the path cannot have several matches.
    private static bool TryAdd(RedisJson document, JsonPath path, JsonText value)
    {
        CommandException.ThrowIf(!path.IsStatic, "ERR wrong static path: a new value needs names and indexes only");
        if (path.LastName is not { } name)
        {
            return path.Select(document) is [] ? throw new CommandException("ERR array index out of range") : false;
        }

        if (path.Parent.Select(document) is not [{ Kind: JsonValueKind.Object } parent]
            || parent.Find(name.Span) is not null)
        {
            return false;
        }

        parent.CheckRoomFor(value, levels: 1);
        parent.Add(name, value.Bytes);
        return true;
    }
}
