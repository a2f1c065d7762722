using System.Net;
using System.Text.Json;
using KvStore.Storage;

namespace KvStore.Tests.Api;

/// <summary>Listing, reading and watching the keys that are not text, which Redis clients can write.</summary>
[Collection(FlushableCluster.Name)]
public sealed class BinaryKeyTests(FlushableCluster cluster)
{
    // The base64 of the longest key consists of slashes, each of which takes three characters in a URL.
    private static readonly byte[][] BinaryKeys =
    [
        [],
        [0],
        [.. "a"u8, 0],
        [.. "a"u8, 0x8B],
        [0xFB, 0xEF, 0xBE],
        [.. Enumerable.Repeat((byte)'k', Limits.MaxTextKeyBytes + 1)],
        [.. Enumerable.Repeat((byte)0xFF, Limits.MaxKeyBytes)],
    ];

    private static readonly string[] TextKeys = ["a", "key_base64:AA", "z"];

    private static IEnumerable<string> ExpectedBase64 => BinaryKeys.Select(key => Convert.ToBase64String(key));

    private HttpClient Client => cluster.Nodes.Client;

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    public async Task Listings_keep_binary_keys_apart_from_text_keys(int database)
    {
        using var redis = await ConnectToEmptyDatabaseAsync(database);
        await WriteKeysAsync(redis);

        var list = await Client.GetJsonAsync($"/keys?db={database}");
        Assert.Equal(TextKeys, list.GetStrings("keys"));
        Assert.Equivalent(ExpectedBase64, list.GetStrings("keys_base64"), strict: true);
        var page = await Client.GetJsonAsync($"/keys?db={database}&prefix_base64=AA==");
        Assert.Equal(["AA=="], page.GetStrings("keys_base64"));

        var state = await Client.GetJsonAsync($"/state?db={database}");
        Assert.Equal(TextKeys, state.GetProperty("store").GetPropertyNames());
        Assert.Equal(TextKeys.Length, state.GetInt64("keys_count"));
        var binary = state.GetArray("binary_keys");
        Assert.Equal(list.GetStrings("keys_base64"), binary.Select(key => key.GetString("key_base64")));
        Assert.All(binary, key => Assert.Equal("v", key.GetString("value")));

        // A page comes from a view if there is a session, and otherwise from the cache.
        foreach (var header in ((string, string)?[])[null, ("KvStore-Token", list.GetString("token"))])
        {
            var pages = await ReadPagesAsync(database, header);
            Assert.Equal(TextKeys, pages.SelectMany(item => item.GetStrings("keys")));
            Assert.Equal(
                list.GetStrings("keys_base64"),
                pages.Where(item => item.HasProperty("keys_base64")).Select(item => item.GetStrings("keys_base64")[0]));
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    public async Task A_binary_key_can_be_watched_read_and_deleted(int database)
    {
        using var redis = await ConnectToEmptyDatabaseAsync(database);
        using var watcher = await Watcher.StartAsync(cluster.Nodes.Leader, $"/watch?db={database}");
        await WriteKeysAsync(redis);

        foreach (var base64 in ExpectedBase64)
        {
            var path = $"/keys?db={database}&key_base64={Uri.EscapeDataString(base64)}";
            var put = await watcher.ReadEventAsync("put");
            var read = await Client.GetJsonAsync($"{path}&latest=true");
            var report = await Client.GetJsonAsync($"/writes/{put.GetInt64("version")}");
            var delete = (await Client.RequestAsync(HttpMethod.Delete, path)).AssertOk();

            Assert.All([put, read, report, delete], json => Assert.Equal(base64, json.GetString("key_base64")));
            Assert.Equal(JsonValueKind.Null, read.GetProperty("key").ValueKind);
            Assert.Equal("v", read.GetString("value"));
            (await Client.FetchAsync(path)).AssertKeyNotFound();
        }
    }

    [Fact]
    public async Task A_path_without_a_key_does_not_name_the_empty_key()
    {
        using var redis = await ConnectToEmptyDatabaseAsync(0);
        await WriteKeysAsync(redis);

        (await Client.FetchAsync("/keys/")).AssertKeyNotFound();
        (await Client.RequestAsync(HttpMethod.Delete, "/keys/")).AssertKeyNotFound();

        (await Client.FetchAsync("/keys/?key_base64=")).AssertOk();
    }

    [Theory]
    [InlineData("++++")]
    [InlineData("----")]
    [InlineData("YYs")]
    [InlineData("YYs=")]
    public async Task Base64_needs_neither_escaping_nor_padding(string base64)
    {
        using var redis = await ConnectToEmptyDatabaseAsync(0);
        await WriteKeysAsync(redis);

        (await Client.FetchAsync($"/keys?key_base64={base64}")).AssertOk();
    }

    [Theory]
    [InlineData("/keys?key_base64=*")]
    [InlineData("/keys?key_base64=A")]
    [InlineData("/keys/a?key_base64=AA==")]
    [InlineData("/keys?prefix=a&prefix_base64=AA==")]
    [InlineData("/watch?prefix_base64=*")]
    public async Task Malformed_or_conflicting_parameters_are_422(string path) =>
        (await Client.FetchAsync(path)).AssertProblem(HttpStatusCode.UnprocessableEntity);

    private static async Task WriteKeysAsync(RedisClient redis)
    {
        foreach (var key in BinaryKeys.Concat(TextKeys.Select(Encoding.UTF8.GetBytes)))
        {
            var header = Encoding.UTF8.GetBytes($"*3\r\n$3\r\nSET\r\n${key.Length}\r\n");
            await redis.SendAsync((byte[])[.. header, .. key, .. "\r\n$1\r\nv\r\n"u8]);
            Assert.Equal("+OK", await redis.ReadReplyAsync());
        }
    }

    private async Task<RedisClient> ConnectToEmptyDatabaseAsync(int database)
    {
        var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("FLUSHALL");
        await redis.ExecuteAsync($"SELECT {database}");
        return redis;
    }

    private async Task<List<JsonElement>> ReadPagesAsync(int database, (string, string)? header)
    {
        var pages = new List<JsonElement>();
        var cursor = "";
        while (cursor is not null && pages.Count < 20) // The bound ends the loop if paging never does.
        {
            var path = $"/keys?db={database}&limit=1&after={Uri.EscapeDataString(cursor)}";
            pages.Add((await Client.RequestAsync(HttpMethod.Get, path, header: header)).AssertOk());
            cursor = pages[^1].HasProperty("next") ? pages[^1].GetString("next") : null;
        }

        return pages;
    }
}
