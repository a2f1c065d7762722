using System.Text.RegularExpressions;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Search;

/// <summary>The query language, on a few products.</summary>
public sealed class QueryTests
{
    [Theory]
    [InlineData("*", "a b c d")]
    [InlineData("@tags:{red}", "a c")]
    [InlineData("@tags:{ RED | blue }", "a b c")]
    [InlineData("@tags:{dark green}", "d")]
    [InlineData(@"@tags:{t\-shirt}", "b")]
    [InlineData("@tags:{t-shirt}", "b")]
    [InlineData("@tags:{\"t-shirt\"}", "b")]
    [InlineData("@tags:{bl*}", "b")]
    [InlineData("@tags:{*een}", "d")]
    [InlineData("@tags:{*rk gr*}", "d")]
    [InlineData("@tags:{w'r?d'}", "a c")]
    [InlineData("@code:{Ab}", "a")]
    [InlineData("@code:{\"\"}", "c")]
    [InlineData("ismissing(@code)", "d")]
    [InlineData("-ismissing(@code)", "a b c")]
    [InlineData("@price:[10 20]", "a b")]
    [InlineData("@price:[(10 +inf]", "b c")]
    [InlineData("@price:[-inf (10]", "")]
    [InlineData("@price:[20]", "b")]
    [InlineData("@price:[20 10]", "")]
    [InlineData("@price == 10", "a")]
    [InlineData("@price != 10", "b c")]
    [InlineData("@price>=20 @price<30.5", "b")]
    [InlineData("-@price:[10 20]", "c d")]
    [InlineData("@tags:{red} -@price:[10 10] | @tags:{blue}", "b c")]
    [InlineData("@place:[13.4 52.5 50 km]", "a")]
    [InlineData("@place:[13.4 52.5 300 km]", "a b")]
    [InlineData("@place:[13.4 52.5 300 km] @tags:{blue}", "b")]
    [InlineData("shoe", "a c")]
    [InlineData("run", "a c")]
    [InlineData("running", "a c")]
    [InlineData("RUNNING, shoes!", "a c")]
    [InlineData("the", "")]
    [InlineData("\"running shoes\"", "a")]
    [InlineData("\"shoes running\"", "")]
    [InlineData("\"coat for rain\"", "d")]
    [InlineData("\"shoes light\"", "")]
    [InlineData("@title:shoes", "a")]
    [InlineData("@title|body:(cotton|rain)", "d b")]
    [InlineData("cott*", "b")]
    [InlineData("*otton", "b")]
    [InlineData("*tto*", "b")]
    [InlineData("w'c?t*n'", "b")]
    [InlineData("%coton%", "b")]
    [InlineData("%cton%", "")]
    [InlineData("%%cton%%", "b")]
    [InlineData("café", "b")]
    [InlineData("CAFÉ", "b")]
    [InlineData("warm", "d")]
    [InlineData("shoes -trail", "a")]
    [InlineData("shoes ~trail", "c a")]
    [InlineData("(trail shoes)=>{$slop: 0}", "")]
    [InlineData("(shoes trail)=>{$slop: 1}", "c")]
    [InlineData("(shoes trail)=>{$slop: 1; $inorder: true}", "")]
    [InlineData("(rain)=>{$weight: 9} | cotton", "d b")]
    public void A_query_finds_its_documents_in_order(string query, string keys)
    {
        for (var seed = 1; seed <= 3; seed++)
        {
            using var store = CreateShop(seed);

            Assert.Equal(keys, store.Find(query));
        }
    }

    [Theory]
    [InlineData("-shoes trail", "", "a b d")]
    [InlineData("-shoes trail", "DIALECT 2", "")]
    [InlineData("@title:running light", "", "")]
    [InlineData("@title:running light", "DIALECT 2", "a")]
    [InlineData("@tags:{blue} | @tags:{red} @price:[30 40]", "", "c")]
    [InlineData("@tags:{blue} | @tags:{red} @price:[30 40]", "DIALECT 2", "b c")]
    [InlineData("rain ismissing(@code)", "", "d")]
    [InlineData("w'c?t*n'", "", "b")]
    [InlineData("\"trail shoes\"=>{$inorder: true}", "", "")]
    [InlineData("$words", "PARAMS 2 words \"shoes running\" SLOP 0 INORDER DIALECT 2", "")]
    [InlineData("trail -4k", "", "c")]
    [InlineData("trail-4k", "", "")]
    [InlineData("run", "VERBATIM", "c")]
    [InlineData("shoes", "INFIELDS 1 body", "c")]
    [InlineData("*", "INKEYS 3 c missing a", "a c")]
    [InlineData("*", "FILTER price (10 20", "b")]
    [InlineData("*", "GEOFILTER place 13.4 52.5 50 km", "a")]
    [InlineData("*", "SORTBY price DESC", "c b a d")]
    [InlineData("*", "SORTBY title", "b d a c")]
    [InlineData("*", "SORTBY price LIMIT 1 2", "b c")]
    [InlineData("@tags:{$t} @price:[$p +inf]", "PARAMS 4 t RED p 11 DIALECT 2", "c")]
    [InlineData("$words", "PARAMS 2 words \"cotton | rain\" DIALECT 2", "")]
    [InlineData("$words", "PARAMS 2 words \"(Trail) shoes\" DIALECT 2", "c")]
    public void Options_change_how_a_query_is_read(string query, string options, string keys)
    {
        using var store = CreateShop();

        Assert.Equal(keys, store.Find(query, options));
    }

    [Theory]
    [InlineData("@tags:{red", "", "Syntax error at offset 10 at the end: expected }")]
    [InlineData("shoes )", "", "Syntax error at offset 6 near ): this is unexpected")]
    [InlineData("@price:[1 x]", "", "Syntax error at offset 10 near x]: expected a number")]
    [InlineData("a @size:{9}", "", "Syntax error at offset 2 near @size:{9}: Unknown field `size`")]
    [InlineData(
        "@tags:x", "", "Syntax error at offset 0 near @tags:x: `tags` is a TAG field, not TEXT. It takes :{tag}")]
    [InlineData("@price|size>5", "DIALECT 2", "Syntax error at offset 11 near >5: expected :")]
    [InlineData("$x", "DIALECT 2", "No such parameter `x`")]
    [InlineData("*", "HIGHLIGHT", "Unknown or unsupported argument `HIGHLIGHT`")]
    [InlineData("*", "SCORER TFIDF", "Bad arguments for SCORER: `TFIDF` is not supported. Scores are BM25STD")]
    [InlineData("*", "SORTBY size", "Property `size` not loaded nor in schema")]
    [InlineData("*", "LIMIT 0", "Bad arguments for LIMIT: an argument is missing")]
    public void An_error_names_its_cause(string query, string options, string error)
    {
        using var store = CreateShop();

        Assert.Equal(error, store.Find(query, options));
    }

    [Theory]
    [InlineData("(")]
    [InlineData("-")]
    [InlineData("@title:")]
    public void Deep_nesting_is_refused(string opening)
    {
        using var store = CreateShop();

        Assert.EndsWith("deeper than 100", store.Find(string.Concat(Enumerable.Repeat(opening, 100_000)) + "a"));
    }

    [Fact]
    public void A_list_of_fields_is_no_longer_than_a_schema()
    {
        using var store = CreateShop();

        Assert.EndsWith("more than 255 fields", store.Find($"@{string.Join('|', Enumerable.Repeat("body", 256))}:a"));
    }

    [Fact]
    public void A_score_is_BM25_with_the_weights_of_the_fields()
    {
        using var store = new CommandHarness();
        store.Given(
            "FT.CREATE i SCHEMA title TEXT WEIGHT 2 body TEXT",
            "HSET a title red body \"red wool\"",
            "HSET b title blue");

        var score = store.Execute("FT.SEARCH", "i", "red", "WITHSCORES", "NOCONTENT").For(isResp3: false).Items![2];

        // One of two documents has the word, with a weight of 3 in 3 words, of an average of 2.
        var expected = Math.Log(2) * 3 * 2.2 / (3 + (1.2 * (0.25 + (0.75 * 3 / 2))));
        Assert.Equal(expected, double.Parse(score.ToText(), CultureInfo.InvariantCulture), precision: 12);
    }

    [Fact]
    public void JSON_arrays_are_indexed_by_item_and_returned_by_path()
    {
        using var store = new CommandHarness();
        store.Given(
            "FT.CREATE i ON JSON SCHEMA $.tags AS tags TAG $.sizes[*] AS sizes NUMERIC on TAG $..t AS t TEXT");
        store.Run("JSON.SET", "a", "$", """{"tags":["x,y","z"],"sizes":[1,2,9],"on":true,"t":"one","o":{"t":"two"}}""");
        store.Run("JSON.SET", "b", "$", """{"tags":null,"sizes":[2]}""");

        Assert.Equal("a", store.Find("@tags:{x,y} @on:{true} @sizes:[9 9] two"));
        Assert.Equal("", store.Find("\"one two\""));
        Assert.Equal("*3 :2 $1 a $1 b", store.RunLine("FT.SEARCH i \"@sizes:[1 2]\" NOCONTENT"));
        Assert.Equal(
            "*3 :1 $1 a *4 $1 x $3 two $5 sizes $1 1",
            store.RunLine("FT.SEARCH i one RETURN 5 $.o.t AS x sizes $.none"));
        Assert.Equal("*3 :1 $1 a *2 $5 sizes $7 [1,2,9]", store.RunLine("FT.SEARCH i one RETURN 1 sizes DIALECT 3"));
    }

    [Theory]
    [InlineData("@tags:{x}")]
    [InlineData("@n:[0 +inf]")]
    [InlineData("-@tags:{y}")]
    public void A_page_of_one_list_takes_the_same_work_however_long_that_is(string query)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Given("FT.CREATE i SCHEMA tags TAG n NUMERIC");
        store.ExecuteTransaction(Enumerable.Range(0, 20_000).Select(i => $"HSET k{i} tags x n {i}".Split(' ')));

        foreach (var sort in (string[][])[[], ["SORTBY", "n", "DESC"]])
        {
            string[] command = ["FT.SEARCH", "i", query, "NOCONTENT", .. sort];
            store.Run(command);

            Assert.StartsWith(sort is [] ? "*11 :20000 $2 k0 " : "*11 :20000 $6 k19999 ", store.Run(command));
            Assert.InRange(store.Steps, 0, 100);
        }
    }

    [Theory]
    [InlineData("covid-19")]
    [InlineData("ковид-19")]
    [InlineData("café-2")]
    public void A_hyphen_between_a_word_and_a_number_is_no_negation(string text)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i SCHEMA t TEXT");
        store.Execute("HSET", "a", "t", text);

        Assert.Equal("a", store.Find(text));
    }

    [Theory]
    [InlineData("@tags:{3}", "ASC", "*3 :2000 $2 k3 $3 k13")]
    [InlineData("@tags:{3} @n:[-inf (10003]", "DESC", "*3 :1000 $5 k9993 $5 k9983")]
    [InlineData("@tags:{3} @n:[2 1]", "ASC", "*1 :0")]
    public void A_page_of_a_tag_in_the_order_of_the_first_sortable_number_takes_little_work(
        string query, string direction, string expected)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Given("FT.CREATE i SCHEMA tags TAG n NUMERIC SORTABLE");
        store.ExecuteTransaction(
            Enumerable.Range(0, 20_000).Select(i => $"HSET k{i} tags {i % 10} n {i}".Split(' ')));
        string[] command = ["FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", "0", "2", "SORTBY", "n", direction];
        store.Run(command);

        Assert.Equal(expected, store.Run(command));
        Assert.InRange(store.Steps, 0, 10);
    }

    [Theory]
    [InlineData("@tags:{x} @n:[5 9]", "a b")]
    [InlineData("@tags:{x}", "a b c")]
    public void A_tag_in_the_order_of_a_number_includes_documents_with_several_or_none(string query, string keys)
    {
        using var store = new CommandHarness();
        store.Given("FT.CREATE i ON JSON SCHEMA $.tags AS tags TAG $.n AS n NUMERIC SORTABLE");
        store.Execute("JSON.SET", "a", "$", """{"tags":"x","n":[1,7]}""");
        store.Execute("JSON.SET", "b", "$", """{"tags":["x","y"],"n":6}""");
        store.Execute("JSON.SET", "c", "$", """{"tags":"x"}""");

        Assert.Equal(keys, store.Find(query, "SORTBY n"));
    }

    [Theory]
    [InlineData("FT.SEARCH i \"{(x|y) *3000}\"", 10_000)]
    [InlineData("FT.SEARCH i \"{-@n:[1 2] *3000}\"", 3_000)]
    [InlineData("FT.SEARCH i \"%%%{x*3000}%%%\"", 1_000)]
    [InlineData("FT.SEARCH i \"w'*{x*200}y*'\" DIALECT 2", 1_000)]
    [InlineData("FT.AGGREGATE i * APPLY \"{strlen(upper(@t))+*100}1\" AS x", 100_000)]
    public void A_query_is_charged_for_its_loops(string command, int minSteps)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Given("FT.CREATE i SCHEMA t TEXT n NUMERIC");
        store.Given([.. Enumerable.Range(0, 100).Select(i => $"HSET k{i} n 0 t \"x {new string('x', 3_000)}\"")]);

        store.Given(Regex.Replace(
            command,
            @"\{(.+?)\*(\d+)\}",
            match => string.Concat(Enumerable.Repeat(
                match.Groups[1].Value, int.Parse(match.Groups[2].Value, CultureInfo.InvariantCulture)))));

        Assert.InRange(store.Steps, minSteps, long.MaxValue);
    }

    private static CommandHarness CreateShop(int seed = 1)
    {
        var store = new CommandHarness(seed);
        store.Given(
            "FT.CREATE i SCHEMA title TEXT SORTABLE body TEXT tags TAG price NUMERIC place GEO "
                + "code TAG CASESENSITIVE INDEXEMPTY INDEXMISSING",
            "HSET a title \"Running shoes\" body \"Light and fast\" tags red price 10 place 13.4,52.5 code Ab",
            "HSET b title \"cotton shirt\" body “Café”—style tags \"Blue, t-shirt\" price 20",
            "HSET b place \"10 53.5\" code ab",
            "HSET c title Sneakers body \"For a trail run: shoes that grip\" tags RED,sale price 30.5 code \"\"",
            "HSET d title \"Rain coat\" body \"A coat for the rain,\nwarm and long and yellow\" tags \"dark green\"");
        return store;
    }
}
