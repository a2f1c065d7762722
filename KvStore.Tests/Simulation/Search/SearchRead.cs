using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What one <c>FT.SEARCH</c> has returned.</summary>
/// <param name="Index">The index as the command has found it; null if there was none.</param>
/// <param name="ReadAtMs">The cluster time of the command.</param>
internal sealed record SearchRead(
    int Database, string IndexName, StoredIndex? Index, SearchQuery Query, long ReadAtMs, Reply Reply)
{
    /// <summary>Whether the command has sorted by the documents' number.</summary>
    public bool IsSorted { get; init; }

    /// <summary>Returns the index that the command names, in some catalog.</summary>
    public static StoredIndex? FindIndex(DatabaseCatalog catalog, int database, string name) =>
        catalog.Indexes.FirstOrDefault(index => index.Namespace == catalog.GetNamespace(database)
            && index.Aliases.Append(index.Name).Any(each => each.ToStringUtf8() == name));

    /// <summary>Returns null if the reply is right for the documents of the index, and otherwise why not.</summary>
    public string? FindError(IEnumerable<ExpectedDocument> documents)
    {
        if (Reply.Kind == ReplyKind.Error)
        {
            var text = Reply.ToText();
            var isExpected = Index is null
                ? text.Contains("no such index", StringComparison.Ordinal)
                : text.Contains("is still being built", StringComparison.Ordinal) && Index.IsBuilding;
            return isExpected ? null : $"{this} has failed with {text}";
        }

        var items = Reply.For(isResp3: false).Items!;
        var found = items[1..].Chunk(2)
            .Select(pair => (KeyName.ToText(pair[0].Text.Span), pair[1].Items is [_, var n] ? n.ToText() : null))
            .ToList();
        var numbers = found.ConvertAll(item => item.Item2 ?? "none"); // Each has one digit, and none comes last.
        var error = items[0].Number != found.Count ? "its count is wrong"
            : IsSorted && !numbers.SequenceEqual(numbers.Order(StringComparer.Ordinal)) ? "its order is wrong"
            : Query.FindError(documents, ReadAtMs, found, IsSorted);
        return error is null ? null : $"{this} has found {items[0].Number}: [{string.Join(", ", found)}], but {error}";
    }

    public override string ToString() => $"'{Query.Text}' on {IndexName} in database {Database} at {ReadAtMs}";
}
