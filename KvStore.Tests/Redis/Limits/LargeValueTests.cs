using System.Text.Json;

namespace KvStore.Tests.Redis;

/// <summary>Values of several megabytes, which take other paths than small ones, on a cluster of two nodes.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class LargeValueTests(LargeValueTests.TwoNodes nodes) : IClassFixture<LargeValueTests.TwoNodes>
{
    // No two pieces of it are alike, so a piece in the wrong place is noticed.
    private static readonly string Value = string.Concat(Enumerable.Range(0, 400_000).Select(i => $"{i:D7}é"));
    private static readonly string Bulk = $"${Encoding.UTF8.GetByteCount(Value)} {Value}";

    private TestCluster Cluster => nodes.Cluster;

    [Theory]
    [InlineData("SET string @ EX 1000", "GET string", "@")]
    [InlineData("APPEND appended x;APPEND appended @", "GETRANGE appended 1 -1", "@")]
    [InlineData("LPUSH list @", "LRANGE list 0 -1", "*1 @")]
    [InlineData("HSET hash data @ name job", "HGET hash data", "@")]
    [InlineData("SADD set @", "SMEMBERS set", "*1 @")]
    [InlineData("ZADD zset 1 @;ZINCRBY zset 1 @", "ZRANGE zset 0 -1", "*1 @")]
    [InlineData("XADD stream 1-1 f @", "XRANGE stream - +", "*1 *2 $3 1-1 *2 $1 f @")]
    [InlineData("MULTI;SET queued @;COPY queued copied;EXEC", "MGET queued copied", "*2 @ @")]
    [InlineData("EVAL \"redis.call('SET', 'lua', ARGV[1] .. '')\" 0 @", "GET lua", "@")]
    [InlineData(
        "SET dumped @;EVAL \"redis.call('RESTORE', 'restored', 0, redis.call('DUMP', 'dumped'))\" 0",
        "GET restored",
        "@")]
    public async Task A_follower_returns_a_large_value(string writes, string read, string expected)
    {
        using var leader = await ConnectAsync("leader");
        using var follower = await ConnectAsync("follower1");
        foreach (var write in writes.Split(';'))
        {
            Assert.DoesNotMatch("^-", await leader.ExecuteAsync(write.Replace("@", Value, StringComparison.Ordinal)));
        }

        Assert.True(expected.Replace("@", Bulk, StringComparison.Ordinal) == await follower.ExecuteAsync(read));
    }

    [Fact]
    public async Task The_largest_value_is_accepted_and_one_more_byte_is_an_error_that_keeps_the_connection()
    {
        const int MaxBytes = 64 << 20;
        using var client = await ConnectAsync("leader");

        Assert.Equal("+OK", await SetZerosAsync(client, MaxBytes));
        foreach (var length in (int[])[MaxBytes + 1, 100 << 20])
        {
            Assert.Equal(
                "-ERR string exceeds maximum allowed size (proto-max-bulk-len): "
                    + $"{length} bytes, and the limit is {MaxBytes}",
                await SetZerosAsync(client, length));
        }

        Assert.Equal($":{MaxBytes}", await client.ExecuteAsync("STRLEN zeros"));
        Assert.Equal(":1", await client.ExecuteAsync("DEL zeros"));
    }

    [Fact]
    public async Task A_large_message_reaches_subscribers_on_every_node_in_order()
    {
        using var publisher = await ConnectAsync("leader");
        using var local = await ConnectAsync("leader");
        using var remote = await ConnectAsync("follower1");
        await local.ExecuteAsync("SUBSCRIBE c");
        await remote.ExecuteAsync("SUBSCRIBE c");

        await publisher.ExecuteAsync($"PUBLISH c {Value}");
        await publisher.ExecuteAsync("PUBLISH c next");

        foreach (var subscriber in (RedisClient[])[local, remote])
        {
            Assert.True($"*3 $7 message $1 c {Bulk}" == await subscriber.ReadReplyAsync());
            Assert.Equal("*3 $7 message $1 c $4 next", await subscriber.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task The_keyspace_events_of_a_large_write_arrive_even_if_they_are_large_themselves()
    {
        var keys = Enumerable.Range(10, 40).Select(i => $"{i}{new string('k', 60_000)}").ToList();
        using var client = await ConnectAsync("leader");
        using var subscriber = await ConnectAsync("follower1");
        await client.ExecuteAsync("CONFIG SET notify-keyspace-events E$");
        await subscriber.ExecuteAsync("SUBSCRIBE __keyevent@0__:set");

        await client.ExecuteAsync($"MSET {string.Join(" v ", keys)} v");
        await client.ExecuteAsync("CONFIG SET notify-keyspace-events \"\"");

        foreach (var key in keys)
        {
            Assert.EndsWith(key, await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Http_clients_read_and_watch_large_values()
    {
        using var client = await ConnectAsync("leader");
        var http = Cluster.Followers[0].Client;
        var from = await Cluster.GetLastIndexAsync() + 1;
        await client.ExecuteAsync($"SET http-text {Value}");
        await client.ExecuteAsync("BITOP NOT http-binary http-text");
        var inverted = Array.ConvertAll(Encoding.UTF8.GetBytes(Value), item => (byte)~item);

        var text = await http.GetJsonAsync("/keys/http-text");
        var binary = await http.GetJsonAsync("/keys/http-binary");
        var report = await Cluster.Client.GetJsonAsync($"/writes/{text.GetInt64("version")}");
        using var watch =
            new StreamReader(await http.GetStreamAsync($"/watch?prefix=http-text&from={from}", TestRun.Token));
        string? line;
        do
        {
            line = await watch.ReadLineAsync(TestRun.Token);
        }
        while (!line!.StartsWith("data: ", StringComparison.Ordinal));

        Assert.True(Value == text.GetString("value"));
        Assert.True(inverted.AsSpan().SequenceEqual(binary.GetProperty("value_base64").GetBytesFromBase64()));
        Assert.True(Value == JsonSerializer.Deserialize<JsonElement>(line["data: ".Length..]).GetString("value"));
        Assert.True(Value == (await http.GetJsonAsync("/state")).GetProperty("store").GetString("http-text"));
        Assert.Equal("http-text", report.GetString("key"));
    }

    [Theory]
    [InlineData("SADD a first @")]
    [InlineData("ZADD a 1 first 2 @")]
    [InlineData("HSET a first 1 @ 2")]
    public void A_member_or_field_name_has_at_most_8_MiB(string command)
    {
        using var store = new CommandHarness();
        var name = new string('x', (8 << 20) + 1);

        Assert.Equal(
            "-ERR the member or field name is too long: 8388609 bytes, and the limit is 8388608",
            store.Run(command.Replace("@", name, StringComparison.Ordinal).Split(' ')));
        Assert.Equal(":0", store.Run("EXISTS", "a"));
    }

    private static async Task<string?> SetZerosAsync(RedisClient client, int length)
    {
        await client.SendAsync(Encoding.ASCII.GetBytes($"*3\r\n$3\r\nSET\r\n$5\r\nzeros\r\n${length}\r\n"));
        var zeros = new byte[1 << 20];
        for (var remaining = length; remaining > 0; remaining -= zeros.Length)
        {
            await client.SendAsync(zeros.AsMemory(0, Math.Min(remaining, zeros.Length)));
        }

        await client.SendAsync("\r\n"u8.ToArray());
        return await client.ReadReplyAsync();
    }

    private Task<RedisClient> ConnectAsync(string node) => RedisClient.ConnectAsync(Cluster.GetRedisPort(node));

    /// <summary>A leader and one follower, for which every write waits.</summary>
    public sealed class TwoNodes : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new() { Size = 2, Settings = { ["WRITE_QUORUM"] = "1" } };

        public ValueTask InitializeAsync() => Cluster.InitializeAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
