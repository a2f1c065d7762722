namespace KvStore.Benchmarks.Search;

/// <summary>A query for ten products, in Redis's language and in SQL.</summary>
/// <param name="Search">The arguments of <c>FT.SEARCH</c> after the index.</param>
/// <param name="Sql">What follows <c>WHERE</c>.</param>
internal sealed record ProductQuery(string[] Search, string Sql, params object[] Parameters)
{
    /// <summary>The rows of the benchmark. <c>FT.SEARCH</c> counts all matches, which the SQL does not.</summary>
    public static IReadOnlyList<(string Id, Func<Random, ProductQuery> Create)> Rows { get; } =
    [
        ("tag", random => Tag(ChooseCategory(random))),
        ("range", random => Range(random.Next(SearchData.MaxPrice - 10))),
        ("tag-range", random => TagAndRange(ChooseCategory(random), random.Next(SearchData.MaxPrice - 100))),
        ("tag-sorted", random => SortedTag(ChooseCategory(random))),
        ("word", random => Text(ChooseWord(random, 500, 5_000))),
        ("two-words", random => Text($"{ChooseWord(random, 1, 10)} {ChooseWord(random, 50, 500)}")),
        ("prefix", random => Text($"{ChooseWord(random, 500, 5_000)[..^1]}*")),
    ];

    private static string ChooseCategory(Random random) => $"c{random.Next(SearchData.Categories)}";

    private static string ChooseWord(Random random, int minRank, int maxRank) =>
        SearchData.GetWord(random.Next(minRank, maxRank));

    private static ProductQuery Tag(string category) => new([$"@category:{{{category}}}"], "category = $1", category);

    private static ProductQuery Range(double min) =>
        new([$"@price:[{min} {min + 10}]"], "price BETWEEN $1 AND $2", min, min + 10);

    private static ProductQuery TagAndRange(string category, double min) => new(
        [$"@category:{{{category}}} @price:[{min} {min + 100}]"],
        "category = $1 AND price BETWEEN $2 AND $3",
        category,
        min,
        min + 100);

    private static ProductQuery SortedTag(string category) =>
        new([$"@category:{{{category}}}", "SORTBY", "price"], "category = $1 ORDER BY price", category);

    private static ProductQuery Text(string words) => new(
        [words],
        "words @@ to_tsquery('english', $1) ORDER BY ts_rank(words, (SELECT to_tsquery('english', $1))) DESC",
        words.Replace(" ", " & ").Replace("*", ":*"));
}
