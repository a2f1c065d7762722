using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>Any key that can be written can also be read, listed and deleted on every node.</summary>
[Collection(SharedCluster.Name)]
[Trait(Speed.Trait, Speed.Medium)]
public sealed class KeyEncodingTests(TestCluster cluster)
{
    private static readonly string[] Keys =
    [
        // Slashes and dot segments.
        "a/b", "/", "//", "/a", "a/", "a//b", "/keys/a", ".", "..", "...", "./a", "../a", "../../state", "a/../b",
        "a/./b", "a/..",

        // Text that looks like percent-encoding.
        "a%2Fb", "a%2fb", "a%252Fb", "%", "100%", "%%", "%41", "%2E%2E", "%zz", "%FF", "%00",

        // Characters that are special in URLs, routes, JSON or HTML.
        " ", "  ", " a ", "a b", "+", "a+b", "?", "a?b", "a?b=c&d", "#", "a#b", "&", "=", ";a=b", ":",
        "http://x/keys/y", "*", "{key}", "\"", "'", "\\", "a\\b", "<b>",

        // Control characters and invisible characters.
        "\t", "\n", "\r\n", "\u0001", "\u001F", "\u007F", "\u0085", "\u00A0", "\u2028", "\u2029", "\uFEFF", "\uFEFFa",

        // Normalization, case mapping, and the edges of the Unicode planes.
        "é", "e\u0301", "ﬁ", "İ", "ß", "日本語", "עברית", "😀", "👩‍👩‍👧‍👦",
        "\uFFFD", "\uFFFF", "\uD800\uDC00", "\uDBFF\uDFFF",

        // Ordinary words, some of which have a meaning in the API or in JSON.
        "a", "A", "key", "keys", "store", "null", "true", "0", "__proto__",
    ];

    [Fact]
    public async Task A_key_is_written_read_and_deleted_by_its_exact_text()
    {
        var written = await Task.WhenAll(Keys.Select(key => cluster.Client.PutKeyAsync(key, GetValue(key))));
        Assert.Equal(Keys, written.Select(response => response.AssertOk().GetString("key")));

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var listed = (await node.Client.GetJsonAsync("/keys")).GetStrings("keys");
            var store = (await node.Client.GetJsonAsync("/state")).GetProperty("store");
            foreach (var key in Keys)
            {
                (await RawHttp.GetAsync(node.Address, CreateTarget(key))).AssertKeyValue(key, GetValue(key));
                Assert.Contains(key, listed);
                Assert.Equal(GetValue(key), store.GetString(key));
            }
        }

        foreach (var key in Keys)
        {
            var deleted = await RawHttp.DeleteAsync(cluster.Leader.Address, CreateTarget(key));
            Assert.Equal(HttpStatusCode.OK, deleted.Status);
            Assert.Equal(key, deleted.Json.GetString("key"));
            (await RawHttp.GetAsync(cluster.Leader.Address, CreateTarget(key))).AssertKeyNotFound();
        }

        static string GetValue(string key) => $"the value of {JsonSerializer.Serialize(key)}";
    }

    [Fact]
    public async Task Similar_keys_remain_distinct()
    {
        string[] keys =
        [
            "x/y", "x%2Fy", "x%2fy", "x%252Fy", "x//y", "x/./y", "x/../y", "X/Y", "x", "x ", " x", "x+y", "x y",
            "x%20y", "é", "e\u0301", "É", "x?y", "x%3Fy", "x\uFEFF",
        ];
        foreach (var key in keys)
        {
            (await cluster.Client.PutKeyAsync(key, $"value of {key}")).AssertOk();
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            foreach (var key in keys)
            {
                (await RawHttp.GetAsync(node.Address, CreateTarget(key))).AssertKeyValue(key, $"value of {key}");
            }
        }
    }

    [Fact]
    public async Task HttpClient_can_address_every_key_except_the_dot_segments()
    {
        foreach (var key in Keys.Where(key => key is not ("." or "..")))
        {
            (await cluster.Client.PutKeyAsync(key, "v")).AssertOk();

            Assert.Equal(key, (await cluster.Client.GetKeyAsync(key)).AssertOk().GetString("key"));
            (await cluster.Client.DeleteKeyAsync(key)).AssertOk();
        }
    }

    [Theory]
    [InlineData("\0")]
    [InlineData("\u0001\u001f\"\\/\b\f\n\r\t")]
    [InlineData("\u2028\u2029\u0085\u007f")]
    [InlineData("<script>&'+")]
    [InlineData("😀 e\u0301 \uFEFF \uFFFF")]
    [InlineData("{\"store\":{}}")]
    public async Task A_value_of_any_text_round_trips_through_a_read_and_the_state(string value)
    {
        Assert.Equal(value, (await cluster.Client.PutKeyAsync("any value", value)).AssertOk().GetString("value"));

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(value, await node.Client.GetValueAsync("any value"));
            var state = await node.Client.GetJsonAsync("/state");
            Assert.Equal(value, state.GetProperty("store").GetString("any value"));
        }
    }

    // Percent-encodes everything except ASCII letters and digits, so dots are encoded too.
    private static string CreateTarget(string key) => "/keys/" + string.Concat(
        Encoding.UTF8.GetBytes(key).Select(b => char.IsAsciiLetterOrDigit((char)b) ? $"{(char)b}" : $"%{b:X2}"));
}
