using System.Text.Json;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>What the JSON commands share: their declaration, their arguments, and their two kinds of replies.</summary>
internal static class JsonRequest
{
    public const string NoKey = "ERR could not perform this operation on a key that doesn't exist";
    public const string NoPath = "ERR Path does not exist";

    private const int ParsedBytesPerStep = 128;

    /// <summary>Declares a command that reads, by default the key at position 1.</summary>
    public static DataCommand DeclareRead(string name, int arity, DataHandler handler, KeySpec? keys = null) =>
        Declare(name, arity, CommandFlags.ReadOnly, keys ?? KeySpec.One(KeyAccess.Read), handler);

    /// <summary>Declares a command that writes, by default to the key at position 1.</summary>
    /// <param name="addsData">See <see cref="CommandFlags.DenyOom"/>.</param>
    public static DataCommand DeclareWrite(
        string name, int arity, bool addsData, DataHandler handler, KeySpec? keys = null) => Declare(
        name,
        arity,
        CommandFlags.Write | (addsData ? CommandFlags.DenyOom : CommandFlags.None),
        keys ?? KeySpec.One(KeyAccess.ReadWrite),
        handler);

    /// <summary>Makes a handler reply with an error for invalid JSON or an invalid path.</summary>
    public static DataHandler WithJsonErrors(DataHandler handler) => (txn, request) =>
    {
        try
        {
            return handler(txn, request);
        }
        catch (JsonException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    };

    /// <summary>Parses an argument as a path, or returns the root if the request ends before it.</summary>
    public static JsonPath GetPath(this Arguments request, Transaction txn, int index)
    {
        if (index >= request.Count)
        {
            return JsonPath.Default;
        }

        txn.Budget.Steps += request[index].Length / (ParsedBytesPerStep / 8);
        return JsonPathParser.Parse(request[index].Span);
    }

    /// <summary>Parses an argument as JSON.</summary>
    public static JsonText GetJson(
        this Arguments request, Transaction txn, int index, FloatPrecision precision = FloatPrecision.None)
    {
        txn.Budget.Steps += request[index].Length / ParsedBytesPerStep;
        return JsonText.Parse(request[index].Span, precision);
    }

    /// <summary>Opens the document of a request, which must exist.</summary>
    public static RedisJson GetDocument(this Arguments request, Transaction txn) =>
        RedisJson.Find(txn, request[1]) ?? throw new CommandException(NoKey);

    /// <summary>Changes the matches that have the right kind, and saves the document.</summary>
    /// <param name="legacyError">The error if a legacy path has no such match.</param>
    /// <param name="change">Returns null for a value of another kind, which it leaves alone.</param>
    /// <returns>The result for each match or, for a legacy path, for the last one that was changed.</returns>
    public static Reply ChangeEach(
        RedisJson document, JsonPath path, string eventName, string legacyError, Func<JsonItem, Reply?> change)
    {
        var results = ChangeEach(document, path, eventName, change);
        return path.IsLegacy
            ? Array.FindLast(results, result => result is not null) ?? throw new CommandException(legacyError)
            : Array.ConvertAll(results, result => result ?? Reply.Null);
    }

    /// <summary>Changes the matches, saves the document, and returns the result for each match.</summary>
    /// <remarks>Inner values go first, because a change of an outer one can remove them.</remarks>
    public static T?[] ChangeEach<T>(RedisJson document, JsonPath path, string eventName, Func<JsonItem, T?> change)
        where T : struct
    {
        var matches = path.Select(document);
        var results = new T?[matches.Count];
        foreach (var (index, match) in matches is [var only] ? [(0, only)] : SortByDepth(document, matches).Reverse())
        {
            results[index] = change(match);
        }

        document.Save(eventName);
        return results;
    }

    /// <summary>Lazily enumerates the matches that are still in the document, once each and outer ones first.</summary>
    public static IEnumerable<JsonItem> OutermostFirst(RedisJson document, List<JsonItem> matches) => matches.Count <= 1
        ? matches
        : SortByDepth(document, matches).Select(match => match.Item).Distinct().Where(match => match.IsAttached);

    /// <summary>Returns the error for a value of another kind.</summary>
    public static string WrongKind(string expected) => $"WRONGTYPE wrong type of path value - expected {expected}";

    private static IEnumerable<(int Index, JsonItem Item)> SortByDepth(RedisJson document, List<JsonItem> matches)
    {
        const int ResultBytes = 128;
        document.Charge(items: 8L * matches.Count, memoryBytes: (long)ResultBytes * matches.Count);
        return matches.Index().OrderBy(match => match.Item.Depth);
    }

    private static DataCommand Declare(string name, int arity, CommandFlags flags, KeySpec keys, DataHandler handler) =>
        new(name, arity, flags, AclCategories.Json, keys, WithJsonErrors(handler));
}
