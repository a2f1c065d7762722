using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// A path in Redis's dialect of JSONPath, such as <c>$..book[?(@.price &lt; 10)].title</c>, or a <i>legacy</i> path,
/// such as <c>.store.book[0]</c>. Both select alike, but a command replies to a legacy path with one result.
/// </summary>
/// <remarks>
/// JsonPath.Net would need the whole document as a tree for each command, and follows RFC 9535, which lacks legacy
/// paths and <c>=~</c>, and allows fewer characters in a name.
/// </remarks>
public sealed class JsonPath
{
    // What a match takes in a list that has doubled. It also bounds the matches of a command to about ten million.
    private const int MatchBytes = 16;

    private readonly JsonSelector[] _selectors;

    internal JsonPath(JsonSelector[] selectors, bool isLegacy)
    {
        _selectors = selectors;
        IsLegacy = isLegacy;
    }

    /// <summary>The path of a request that names none.</summary>
    internal static JsonPath Default { get; } = new([], isLegacy: true);

    internal bool IsLegacy { get; }

    internal bool IsRoot => _selectors.Length == 0;

    /// <summary>Whether each step names one member or one index.</summary>
    internal bool IsStatic => Array.TrueForAll(
        _selectors, selector => selector is JsonSelector.Names([_]) or JsonSelector.Indexes([_]));

    /// <summary>The member that the last step names, as a JSON string; null if it selects in another way.</summary>
    internal ReadOnlyMemory<byte>? LastName =>
        _selectors is [.., JsonSelector.Names([var name])] ? name : (ReadOnlyMemory<byte>?)null;

    /// <summary>The path without its last step.</summary>
    internal JsonPath Parent => new(_selectors[..^1], IsLegacy);

    /// <summary>Parses a path.</summary>
    /// <exception cref="System.Text.Json.JsonException">It is invalid. The message says where.</exception>
    public static JsonPath Parse(ReadOnlySpan<byte> text) => JsonPathParser.Parse(text);

    /// <summary>Returns the matches, in the order of Redis. A value can occur more than once.</summary>
    /// <param name="start">Where a filter's relative path starts; null for the root.</param>
    public List<JsonItem> Select(RedisJson document, JsonItem? start = null)
    {
        List<JsonItem> matches = [start ?? document.Root];
        foreach (var selector in _selectors)
        {
            var parents = matches;
            matches = [];
            foreach (var parent in parents)
            {
                var count = matches.Count;
                selector.Select(document, parent, matches);
                count = matches.Count - count + 1;
                document.Charge(items: count, memoryBytes: (long)count * MatchBytes);
            }
        }

        return matches;
    }
}
