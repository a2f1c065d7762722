using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Search;

/// <summary>Compares random queries after random writes with a filter over what plain reads return.</summary>
public sealed class SearchModelTests
{
    private static readonly string[] Words = ["ab", "abc", "bc", "cd", "x\u0001y", "x\0", "é"];

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 12)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void Queries_and_rows_follow_the_documents(int seed)
    {
        var random = new Random(seed);
        var keys = Enumerable.Range(0, 150).Select(i => $"{(i % 10 == 0 ? 'q' : 'p')}{i:000}").ToArray();
        using var store = new CommandHarness(seed);
        store.Given(Define("i", seed));
        for (var round = 0; round < 40; round++)
        {
            store.ExecuteTransaction(Enumerable.Range(0, 15).Select(_ => CreateWrite(random, keys)));
            for (var i = 0; i < 15; i++)
            {
                store.Execute(CreateWrite(random, keys));
            }

            store.NowMs += random.Next(30);
            if (round % 7 == 0)
            {
                store.SweepExpired();
                store.Reopen();
            }

            var documents = keys.Where(key => key[0] == 'p').Select(key => Read(store, key)).OfType<Item>().ToList();
            for (var i = 0; i < 8; i++)
            {
                AssertQuery(store, random, documents);
            }
        }

        store.Given(Define("fresh", seed));
        var rows = store.GetIndexRows();
        Assert.NotEmpty(rows["i"]);
        Assert.Equal(rows["fresh"], rows["i"]);
    }

    private static string Define(string name, int seed) =>
        $"FT.CREATE {name} PREFIX 1 p SCHEMA tag TAG SORTABLE INDEXMISSING text TEXT NOSTEM n NUMERIC "
        + (seed % 3) switch { 0 => "m NUMERIC", 1 => "m NUMERIC SORTABLE", _ => "SORTABLE m NUMERIC" };

    private static void AssertQuery(CommandHarness store, Random random, List<Item> documents)
    {
        var (query, isMatch) = CreateQuery(random, depth: 3);
        var matches = documents.FindAll(item => isMatch(item));
        var (offset, limit) = (random.Next(3), 1 + random.Next(4));
        var (sortBy, sorted) = random.Next(3) switch
        {
            0 => ("n ASC", matches.OrderBy(item => item.N is null).ThenBy(item => item.N)),
            1 => (
                "tag ASC",
                matches.OrderBy(item => item.Tags is null).ThenBy(item => item.Tags, StringComparer.Ordinal)),
            _ => ("n DESC", matches.AsEnumerable().Reverse().OrderBy(item => item.N is null).ThenBy(item => -item.N)),
        };

        var options = $"NOCONTENT SORTBY {sortBy} LIMIT {offset} {limit} DIALECT 2";
        var page = store.Execute(["FT.SEARCH", "i", query, .. options.Split(' ')]);

        Assert.Equal(
            $"{query}: {string.Join(' ', matches.Select(item => item.Key))}",
            $"{query}: {string.Join(' ', store.Find(query).Split(' ').Order(StringComparer.Ordinal))}");
        Assert.Equal(matches.Count, page.For(isResp3: false).Items![0].Number);
        Assert.Equal(
            sorted.Skip(offset).Take(limit).Select(item => item.Key), SearchHarnessExtensions.GetKeys(page));
    }

    private static (string Text, Func<Item, bool> IsMatch) CreateQuery(Random random, int depth)
    {
        var word = random.GetItems(Words, 1)[0];
        var escaped = Escape(word);
        var other = random.GetItems(Words, 1)[0];
        var min = random.Next(-5, 5);
        var parts = Enumerable.Range(0, random.Next(8) == 0 ? 10 : 2).Select(_ => CreateQuery(random, depth - 1));
        return random.Next(depth == 0 ? 10 : 15) switch
        {
            0 => ("*", _ => true),
            1 => ($"@tag:{{{escaped}}}", item => item.Tags?.Split(',').Contains(word) == true),
            2 => ("@tag:{ab*}", item => item.Tags?.Split(',').Any(tag => tag is "ab" or "abc") == true),
            3 => ("ismissing(@tag)", item => item.Tags is null),
            4 => ($"@n:[{min} ({min + 4}]", item => item.N >= min && item.N < min + 4),
            5 => ($"@m > {min}", item => item.M > min),
            6 => (escaped, item => item.Text.Contains($" {escaped} ", StringComparison.Ordinal)),
            7 => ("*bc", item => item.Text.Contains("bc ", StringComparison.Ordinal)),
            8 => (
                $"\"{escaped} {Escape(other)}\"",
                item => item.Text.Contains($" {escaped} {Escape(other)} ", StringComparison.Ordinal)),
            9 => (
                $"(@n:[({min} +inf] @tag:{{{escaped}}})",
                item => item.N > min && item.Tags?.Split(',').Contains(word) == true),
            10 when CreateQuery(random, depth - 1) is var part => ($"-({part.Text})", item => !part.IsMatch(item)),
            11 or 12 when parts.ToList() is var all => (
                $"({string.Join(' ', all.Select(part => part.Text))})", item => all.All(part => part.IsMatch(item))),
            _ when parts.ToList() is var any => (
                $"({string.Join('|', any.Select(part => part.Text))})", item => any.Any(part => part.IsMatch(item))),
            _ => throw new UnreachableException(),
        };
    }

    private static string Escape(string word) =>
        string.Concat(word.Select(next => next < ' ' ? $"\\{next}" : $"{next}"));

    private static string[] CreateWrite(Random random, string[] keys)
    {
        var key = keys[random.Next(keys.Length)];
        var other = keys[random.Next(keys.Length)];
        var field = random.GetItems<string>(["tag", "text", "n", "m"], 1)[0];
        var tags = string.Join(',', random.GetItems(Words, 1 + random.Next(3)));
        var text = string.Join(' ', random.GetItems(Words, random.Next(6)).Select(Escape));
        return random.Next(16) switch
        {
            0 => ["DEL", key],
            1 => ["HDEL", key, field],
            2 => ["PEXPIRE", key, $"{random.Next(1, 200)}"],
            3 => ["HPEXPIRE", key, $"{random.Next(1, 200)}", "FIELDS", "1", field],
            4 => ["RENAME", key, other],
            5 => ["COPY", key, other, "REPLACE"],
            6 => ["SET", key, "string", "PX", "50"],
            7 => ["HINCRBY", key, "m", $"{random.Next(-3, 4)}"],
            8 => ["PERSIST", key],
            9 => ["FT.SEARCH", "i", "*"],
            10 => ["HSET", key, "n", "invalid"],
            _ => ["HSET", key, "tag", tags, "text", text, "n", $"{random.Next(-5, 5)}"],
        };
    }

    private static Item? Read(CommandHarness store, string key)
    {
        if (store.Run("TYPE", key) != "+hash")
        {
            return null;
        }

        var n = ReadField("n");
        return n == "invalid"
            ? null
            : new Item(key, ReadField("tag"), $" {ReadField("text")} ", Parse(n), Parse(ReadField("m")));

        string? ReadField(string name) =>
            store.Execute("HGET", key, name) is { Kind: ReplyKind.Bulk } value ? value.ToText() : null;

        static int? Parse(string? text) => text is null ? null : int.Parse(text, CultureInfo.InvariantCulture);
    }

    private sealed record Item(string Key, string? Tags, string Text, int? N, int? M);
}
