using System.Buffers.Binary;
using System.Text.Json;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A query on the documents of <see cref="SearchRequests"/>, and a naive way to answer it.</summary>
/// <param name="Field">The field that the index must have, besides the number that all have.</param>
/// <param name="IsMatch">Tests the fields of a document.</param>
/// <param name="NearestCount">How many of the matches are wanted, from the origin outward; null for all.</param>
internal sealed record SearchQuery(
    string Text, string Field, Func<Dictionary<string, string>, bool> IsMatch, int? NearestCount = null)
{
    public static SearchQuery[] All { get; } =
    [
        new("*", "n", _ => true),
        new("@n:[2 6]", "n", fields => GetNumber(fields, "n") is >= 2 and <= 6),
        new("@m:[(3 +inf]", "m", fields => GetNumber(fields, "m") > 3),
        new("@color:{red}", "color", fields => Has(fields, "color", "red")),
        new("-@color:{blue}", "color", fields => !Has(fields, "color", "blue")),
        new("@color:{red} @n:[0 5]", "color", fields => Has(fields, "color", "red") && GetNumber(fields, "n") <= 5),
        new("@body:plum", "body", fields => Has(fields, "body", "plum")),
        new("@body:(fig|pear)", "body", fields => Has(fields, "body", "fig") || Has(fields, "body", "pear")),
        new("@v:[VECTOR_RANGE 20 $origin]", "v", fields => GetSquaredDistance(fields) <= 20),
        new("*=>[KNN 3 @v $origin]", "v", fields => fields.ContainsKey("v"), NearestCount: 3),
        new("@n:[0 5]=>[KNN 2 @v $origin]", "v", fields => fields.ContainsKey("v") && GetNumber(fields, "n") <= 5, 2),
    ];

    /// <summary>Returns one of the queries for which an index has the fields.</summary>
    public static SearchQuery Choose(StoredIndex? index, int choice)
    {
        var possible = Array.FindAll(
            All, query => index?.Arguments.Any(argument => argument.ToStringUtf8() == query.Field) != false);
        return possible[choice % possible.Length];
    }

    /// <summary>Creates the <c>FT.SEARCH</c>, which returns each document's number.</summary>
    public string[] ToRequest(string index, bool isSorted) =>
    [
        "FT.SEARCH", index, Text, "RETURN", "1", "n", "LIMIT", "0", "1000", "DIALECT", "2",
        "PARAMS", "2", "origin", SearchRequests.EncodeVector(0),
        .. isSorted ? ["SORTBY", "n"] : Array.Empty<string>(),
    ];

    /// <summary>Returns null if a result is right for some documents, and otherwise what it should have been.</summary>
    /// <param name="found">The keys in the result, each with its number.</param>
    /// <param name="isSorted">Whether they are sorted by it. Otherwise vectors come nearest first.</param>
    public string? FindError(
        IEnumerable<ExpectedDocument> documents, long nowMs, List<(string Key, string? Number)> found, bool isSorted)
    {
        var matches = new Dictionary<(string Key, string? Number), double?>();
        foreach (var document in documents)
        {
            if (document.GetLiveFields(nowMs) is { } fields && IsIndexable(fields) && IsMatch(fields))
            {
                matches[(document.Key, fields.GetValueOrDefault("n"))] = GetSquaredDistance(fields);
            }
        }

        // Any of the documents at one distance will do.
        var distances = matches.Values.Order().Take(NearestCount ?? int.MaxValue);
        var foundDistances = found.Select(item => matches[item]);
        var isRight = found.TrueForAll(matches.ContainsKey)
            && found.Distinct().Count() == found.Count
            && (Field == "v" && !isSorted ? foundDistances : foundDistances.Order()).SequenceEqual(distances);
        return isRight ? null : $"the matches and their distances are [{string.Join(", ", matches)}]";
    }

    private static bool IsIndexable(Dictionary<string, string> fields) =>
        fields.GetValueOrDefault("n") != SearchRequests.NotANumber;

    private static double? GetNumber(Dictionary<string, string> fields, string name) =>
        fields.TryGetValue(name, out var text) ? double.Parse(text, CultureInfo.InvariantCulture) : null;

    // This splits tags, words and JSON arrays alike.
    private static bool Has(Dictionary<string, string> fields, string name, string term) =>
        fields.GetValueOrDefault(name, "").Split([',', ' ', '"']).Contains(term);

    private static double? GetSquaredDistance(Dictionary<string, string> fields) => fields.GetValueOrDefault("v") switch
    {
        null => null,
        ['[', ..] and var json => Math.Pow(JsonElement.Parse(json)[0].GetDouble(), 2),
        var bytes => Math.Pow(BinaryPrimitives.ReadSingleLittleEndian(KeyName.ToBytes(bytes)), 2),
    };
}
