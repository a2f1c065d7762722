using System.Net;
using KvStore.Client;

namespace KvStore.Tests.Api;

/// <summary>The endpoints under <c>/admin/data</c>, through the client that the cluster page uses.</summary>
[Collection(FlushableCluster.Name)]
public sealed class DataTests(FlushableCluster cluster) : IAsyncLifetime
{
    private static readonly byte[] Key = "k"u8.ToArray();

    private NodeEndpoint Leader => cluster.Nodes.Leader;

    private DataClient Client => new(new NodeClient(Leader.Client), database: 0);

    public async ValueTask InitializeAsync() => Assert.Equal("+OK", await Leader.ExecuteAsync("FLUSHALL"));

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Pages_list_every_key_once_whatever_its_bytes()
    {
        await RepeatAsync("'SET', string.char(i + 135, i - 1), 'abc', 'EX', 1000");
        await Leader.ExecuteAsync("SET \"\" abc EX 1000");
        List<KeyListing> keys = [];

        for (var hasMore = true; hasMore;)
        {
            var page = await Client.ListAsync(Leader.Address, [], keys.LastOrDefault()?.KeyBase64, TestRun.Token);
            Assert.Equal([121, .. new long[15]], page.KeyCounts);
            keys.AddRange(page.Keys);
            hasMore = page.HasMore;
        }

        Assert.Equal(121, keys.Count);
        Assert.Distinct(keys.Select(key => Convert.ToHexString(key.KeyBase64)));
        Assert.All(keys, key => Assert.True(key is { Type: "string", Size: 3, TtlMs: > 0 and <= 1_001_000 }));
        Assert.Single((await Client.ListAsync(Leader.Address, [0xFF], after: null, TestRun.Token)).Keys);
    }

    [Theory]
    [InlineData("'HSET', 'k', i, i")]
    [InlineData("'RPUSH', 'k', i")]
    [InlineData("'SADD', 'k', i")]
    [InlineData("'ZADD', 'k', i, i")]
    [InlineData("'XADD', 'k', i, 'f', i")]
    [InlineData("'APPEND', 'k', string.rep('x', 16384)")]
    public async Task Pages_return_every_element_once(string command)
    {
        await RepeatAsync(command);
        List<string> names = [];

        for (var cursor = "0"; cursor is not null;)
        {
            var page = await Client.ReadAsync(Leader.Address, Key, cursor, limit: 50, TestRun.Token);
            names.AddRange(page.Elements.Select(element => Encoding.UTF8.GetString(element.NameBase64)));
            cursor = page.Next;
        }

        Assert.Equal(120, names.Count);
        Assert.Distinct(names);
    }

    [Fact]
    public async Task A_large_element_is_truncated()
    {
        await Leader.ExecuteAsync("EVAL \"redis.call('HSET', 'k', 'f', string.rep('x', 1e6))\" 0");

        var element = Assert.Single((await Client.ReadAsync(Leader.Address, Key, null, 50, TestRun.Token)).Elements);

        Assert.Equal((16 << 10, 1_000_000), (element.ValueBase64.Length, element.ValueBytes));
    }

    [Fact]
    public async Task A_page_of_text_ends_between_two_characters()
    {
        await Leader.ExecuteAsync("EVAL \"redis.call('SET', 'k', 'x' .. string.rep(ARGV[1], 5000))\" 0 😀");

        var first = await Client.ReadAsync(Leader.Address, Key, cursor: null, 1, TestRun.Token);
        var second = await Client.ReadAsync(Leader.Address, Key, first.Next, 1, TestRun.Token);

        var texts = new[] { first, second }.Select(page => Encoding.UTF8.GetString(page.Elements[0].ValueBase64));
        Assert.Equal($"x{string.Concat(Enumerable.Repeat("😀", 5000))}", string.Concat(texts));
    }

    [Theory]
    [InlineData("1e3", 1_000_000)]
    [InlineData("900.5", 900_500)]
    public async Task A_TTL_can_have_an_exponent_or_a_fraction(string seconds, long milliseconds)
    {
        await Leader.ExecuteAsync("SET k a");
        var before = await GetTimeAsync();

        await Client.EditAsync(Leader.Address, ParseEdit($"expire string  {seconds}"), TestRun.Token);

        var expiresAt = long.Parse((await Leader.ExecuteAsync("PEXPIRETIME k"))[1..], CultureInfo.InvariantCulture);
        Assert.InRange(expiresAt - milliseconds, before, await GetTimeAsync());

        // The clock of TTLs is the cluster's.
        async Task<long> GetTimeAsync()
        {
            await Leader.ExecuteAsync("SET clock 1 PX 1000000");
            var reply = await Leader.ExecuteAsync("PEXPIRETIME clock");
            return long.Parse(reply[1..], CultureInfo.InvariantCulture) - 1_000_000;
        }
    }

    [Fact]
    public async Task An_index_is_listed_and_its_matches_are_paged()
    {
        await Leader.ExecuteAsync("FT.CREATE i SCHEMA n NUMERIC");
        await RepeatAsync("'HSET', 1000 + i, 'n', i");

        var index = Assert.Single((await Client.ListAsync(Leader.Address, [], after: null, TestRun.Token)).Indexes);
        var page = await SearchAsync("@n:[11 +inf] & #", offset: 100);
        var error = await Assert.ThrowsAsync<NodeException>(() => SearchAsync("@n:[1", offset: 0));

        Assert.Equal("SCHEMA n NUMERIC", index.Definition);
        Assert.Equal((110, 10, "hash"), (page.Total, page.Keys.Count, page.Keys[0].Type));
        Assert.Equal("1111"u8.ToArray(), page.Keys[0].KeyBase64);
        Assert.Equal(HttpStatusCode.UnprocessableEntity, error.StatusCode);
        Assert.StartsWith("Syntax error at offset 5", error.Message);

        Task<SearchPage> SearchAsync(string query, int offset) =>
            Client.SearchAsync(Leader.Address, index.NameBase64, query, offset, TestRun.Token);
    }

    [Theory]
    [InlineData("SET k a EXAT 4000000000", "put string  b", "EXPIRETIME k", ":4000000000")]
    [InlineData("SET k a EX 999", "expire string  ", "TTL k", ":-1")]
    [InlineData("SET k a", "expire string  999", "PERSIST k", ":1")]
    [InlineData("SADD k a", "delete set  ", "EXISTS k", ":0")]
    [InlineData("HSETEX k EXAT 4000000000 FIELDS 1 f a", "put hash f b", "HEXPIRETIME k FIELDS 1 f", "*1 :4000000000")]
    [InlineData("HSET k f a g b", "remove hash f ", "HKEYS k", "*1 $1 g")]
    [InlineData("RPUSH k a b", "put list 0 c", "LRANGE k 0 -1", "*2 $1 c $1 b")]
    [InlineData("RPUSH k a", "put list  c", "LRANGE k 0 -1", "*2 $1 a $1 c")]
    [InlineData("RPUSH k a b a", "remove list 2 ", "LRANGE k 0 -1", "*2 $1 a $1 b")]
    [InlineData("SADD k a", "put set b ", "SMEMBERS k", "*2 $1 a $1 b")]
    [InlineData("SADD k a b", "remove set a ", "SMEMBERS k", "*1 $1 b")]
    [InlineData("ZADD k 1 a", "put sorted_set a 2.5", "ZSCORE k a", "$3 2.5")]
    [InlineData("ZADD k 1 a", "remove sorted_set a ", "ZCARD k", ":0")]
    [InlineData("XADD k 1 f v", "put stream f w", "XLEN k", ":2")]
    [InlineData("XADD k 1 f v", "remove stream 1-0 ", "XLEN k", ":0")]
    public async Task An_edit_changes_only_what_it_names(string setup, string edit, string check, string expected)
    {
        await Leader.ExecuteAsync(setup);

        await Client.EditAsync(Leader.Address, ParseEdit(edit), TestRun.Token);

        Assert.Equal(expected, await Leader.ExecuteAsync(check));
    }

    [Theory]
    [InlineData("put sorted_set a high", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("expire string  1,5", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("expire string  0", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("expire string  0.0005", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("put hash a 1", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("rename set a b", false, HttpStatusCode.UnprocessableEntity)]
    [InlineData("put sorted_set a 3", true, HttpStatusCode.PreconditionFailed)]
    public async Task An_invalid_or_outdated_edit_writes_nothing(string edit, bool isOutdated, HttpStatusCode status)
    {
        await Leader.ExecuteAsync("ZADD k 1 a");
        var seen = (await Client.ReadAsync(Leader.Address, Key, null, 1, TestRun.Token)).Key!;
        await Leader.ExecuteAsync("ZADD k 2 a");
        var request = ParseEdit(edit) with { IfMatch = isOutdated ? seen.Etag : null };

        var error =
            await Assert.ThrowsAsync<NodeException>(() => Client.EditAsync(Leader.Address, request, TestRun.Token));

        Assert.Equal(status, error.StatusCode);
        Assert.Equal("$1 2", await Leader.ExecuteAsync("ZSCORE k a"));
    }

    [Theory]
    [InlineData("HSET k f v")]
    [InlineData("FLUSHALL")]
    public async Task A_wait_ends_with_a_change_after_the_listing(string command)
    {
        await Leader.ExecuteAsync("SET other 1");
        await cluster.Nodes.GetLastIndexAsync(); // This publishes the commit index.
        var page = await Client.ListAsync(Leader.Address, Key, after: null, TestRun.Token);
        var change = Client.WaitForChangeAsync(Leader.Address, Key, page.Version, TestRun.Token);
        await Leader.ExecuteAsync("SET other 2");
        Assert.False(change.IsCompleted);

        await Leader.ExecuteAsync(command);

        await change.WaitAsync(Eventually.Deadline, TestRun.Token);
    }

    // The operation, the type, the name and the value are separated by one space each.
    private static DataEdit ParseEdit(string text)
    {
        var words = text.Split(' ');
        return new(words[0], Key, words[1], Encoding.UTF8.GetBytes(words[2]), Encoding.UTF8.GetBytes(words[3]));
    }

    private async Task RepeatAsync(string arguments) =>
        Assert.Equal("$-1", await Leader.ExecuteAsync($"EVAL \"for i = 1, 120 do redis.call({arguments}) end\" 0"));
}
