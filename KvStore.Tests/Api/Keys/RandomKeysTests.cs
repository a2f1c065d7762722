using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>Random writes and deletes of keys with unusual characters, checked against a dictionary.</summary>
[Collection(SharedCluster.Name)]
public sealed class RandomKeysTests(TestCluster cluster)
{
    // Characters that are special in URLs, JSON or Unicode, and the hexadecimal digits that form escapes with '%'.
    private const string Alphabet = "ab/%.?#+& \"\\{}:;=*2FfEe5\u0001\n\u007F\u00A0é\u0301\u2028\uFEFF\uFFFF日";

    /// <summary>The seeds are fixed, so that every run performs the same operations.</summary>
    public static TheoryData<int> Seeds => [20260101, 20260102];

    [Theory]
    [MemberData(nameof(Seeds))]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Every_node_matches_the_model_after_random_writes_and_deletes(int seed)
    {
        var random = new Random(seed);
        var keys = Enumerable.Range(0, 60).Select(_ => CreateKey(random)).Distinct().ToList();
        var model = ReadStore(await cluster.Client.GetJsonAsync("/state"));
        for (var step = 0; step < 150; step++)
        {
            var key = keys[random.Next(keys.Count)];
            if (random.Next(4) == 0)
            {
                var expected = model.Remove(key) ? HttpStatusCode.OK : HttpStatusCode.NotFound;
                var actual = (await RawHttp.DeleteAsync(cluster.Leader.Address, CreateTarget(key))).Status;
                Assert.True(actual == expected, $"The delete at step {step} returned {actual} (seed {seed}).");
            }
            else
            {
                var value = $"{step} {CreateKey(random)}";
                model[key] = value;
                (await cluster.Client.PutKeyAsync(key, value)).AssertOk();
            }
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            await AssertMatchesModelAsync(node, model, keys, seed);
        }
    }

    private static async Task AssertMatchesModelAsync(
        TestNode node, SortedDictionary<string, string?> model, List<string> keys, int seed)
    {
        var state = await node.Client.GetJsonAsync("/state");
        Assert.True(model.SequenceEqual(ReadStore(state)), $"{node.Id} differs from the model (seed {seed}).");
        Assert.Equal(model.Count, state.GetInt64("keys_count"));

        var listedKeys = (await node.Client.GetJsonAsync("/keys")).GetStrings("keys");
        Assert.Equal(model.Keys, listedKeys.Order(StringComparer.Ordinal));

        foreach (var key in keys)
        {
            var target = CreateTarget(key);
            var read = await RawHttp.GetAsync(node.Address, target);
            var value = read.Status == HttpStatusCode.OK ? read.Json.GetString("value") : null;
            Assert.True(value == model.GetValueOrDefault(key), $"{node.Id} returned a wrong {target} (seed {seed}).");
        }
    }

    private static SortedDictionary<string, string?> ReadStore(JsonElement state)
    {
        var store = new SortedDictionary<string, string?>(StringComparer.Ordinal);
        foreach (var property in state.GetProperty("store").EnumerateObject())
        {
            store.Add(property.Name, property.Value.GetString());
        }

        return store;
    }

    // Most characters come from the alphabet. One in five is any Unicode scalar value except U+0000.
    private static string CreateKey(Random random)
    {
        var length = random.Next(1, 9);
        var key = new StringBuilder();
        while (key.Length < length)
        {
            if (random.Next(5) > 0)
            {
                key.Append(Alphabet[random.Next(Alphabet.Length)]);
            }
            else
            {
                var scalar = random.Next(2) == 0 ? random.Next(1, 0xD800) : random.Next(0xE000, 0x110000);
                key.Append(char.ConvertFromUtf32(scalar));
            }
        }

        return key.ToString();
    }

    // Percent-encodes a key, choosing at random whether to escape optional characters and which case to use.
    private static string CreateTarget(string key)
    {
        var random = new Random(key.Length);
        var target = new StringBuilder("/keys/");
        foreach (var b in Encoding.UTF8.GetBytes(key))
        {
            var isLiteral = char.IsAsciiLetterOrDigit((char)b) || ("/.+&;=*:"u8.Contains(b) && random.Next(2) == 0);
            if (isLiteral)
            {
                target.Append((char)b);
            }
            else
            {
                target.Append('%').Append(b.ToString(random.Next(2) == 0 ? "X2" : "x2", CultureInfo.InvariantCulture));
            }
        }

        return target.ToString();
    }
}
