using KvStore.Tests.Api;

namespace KvStore.Tests.Redis;

/// <summary>Tests that only memory limits what a connection watches, subscribes to and tracks.</summary>
[Collection(FlushableCluster.Name)]
public sealed class LargeSessionTests(FlushableCluster cluster)
{
    [Fact]
    public async Task A_client_can_watch_thousands_of_keys()
    {
        using var client = await ConnectAsync();
        var watch = $"WATCH {Repeat("watched:", 5_000)}";
        await client.ExecuteAsync($"MSET {Repeat("watched:", 5_000, suffix: " v")}");

        Assert.Equal(
            ["+OK", "+OK", "+OK", "+QUEUED", "*1 +OK"],
            await client.ExecutePipelineAsync(watch, watch, "MULTI", "SET watched:0 w", "EXEC"));
        Assert.Equal(
            ["+OK", "+OK", "+OK", "+OK", "*-1"],
            await client.ExecutePipelineAsync(watch, "SET watched:4999 w", watch, "MULTI", "EXEC"));
    }

    [Fact]
    public async Task A_client_can_subscribe_to_thousands_of_patterns_and_to_a_long_channel()
    {
        using var subscriber = await ConnectAsync();
        using var publisher = await ConnectAsync();
        var channel = new string('c', ushort.MaxValue);
        Assert.EndsWith(" :1", await subscriber.ExecuteAsync($"SUBSCRIBE {channel}"));
        Assert.EndsWith(" :2", await subscriber.ExecuteAsync($"PSUBSCRIBE {Repeat("many:", 2_000, suffix: ":*")}"));
        Assert.EndsWith(" :2001", (await subscriber.ReadRepliesAsync(1_999))[^1]);

        Assert.Equal(":1", await publisher.ExecuteAsync($"PUBLISH {channel} m"));
        Assert.Equal(":1", await publisher.ExecuteAsync("PUBLISH many:1999:x m"));
    }

    [Fact]
    public async Task A_client_can_track_thousands_of_prefixes()
    {
        using var client = await ConnectAsync();
        using var writer = await ConnectAsync();
        await client.ExecuteAsync("HELLO 3");
        var prefixes = $"{Repeat("PREFIX tracked:", 2_000, suffix: ":")} PREFIX {new string('p', 2_000)}";
        Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT TRACKING ON BCAST {prefixes}"));

        await writer.ExecutePipelineAsync("SET tracked:2000:a v", "SET tracked: v", "SET tracked:77:a v");

        Assert.Equal(">2 $10 invalidate *1 $12 tracked:77:a", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_long_client_name_is_kept_and_is_shortened_in_listings()
    {
        using var client = await ConnectAsync();
        var name = new string('n', ushort.MaxValue);

        Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT SETNAME {name}"));
        Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT SETINFO LIB-NAME {name}"));

        Assert.Equal($"${name.Length} {name}", await client.ExecuteAsync("CLIENT GETNAME"));
        Assert.InRange((await client.ExecuteAsync("CLIENT INFO")).Length, 8_000, 10_000);
    }

    [Fact]
    public async Task A_user_can_have_thousands_of_rules()
    {
        using var client = await ConnectAsync();
        var user = new string('u', 300);

        var replies = await client.ExecutePipelineAsync(
            $"ACL SETUSER {user} +get {Repeat("~tenant:", 5_000, suffix: ":*")}",
            $"ACL DRYRUN {user} GET tenant:4999:a",
            $"ACL DELUSER {user}");

        Assert.Equal(["+OK", "+OK", ":1"], replies);
    }

    [Fact]
    public async Task An_endless_WAIT_ends_when_its_client_closes()
    {
        using var observer = await ConnectAsync();
        string list;
        using (var client = await ConnectAsync())
        {
            list = $"CLIENT LIST ID {(await client.ExecuteAsync("CLIENT ID"))[1..]}";
            await client.SendPipelineAsync("WAIT 9 0", "SET behind-wait v");
            await WaitForListingAsync("the client to wait", line => line.Contains("cmd=wait"));
        }

        await WaitForListingAsync("the client to be released", line => !line.Contains("id="));
        Assert.Equal("$-1", await observer.ExecuteAsync("GET behind-wait"));

        Task WaitForListingAsync(string subject, Func<string, bool> isExpected) =>
            Eventually.IsTrueAsync(subject, async () => isExpected(await observer.ExecuteAsync(list)));
    }

    [Fact]
    public async Task CLIENT_UNBLOCK_ends_an_endless_WAIT()
    {
        using var observer = await ConnectAsync();
        using var client = await ConnectAsync();
        var unblock = $"CLIENT UNBLOCK {(await client.ExecuteAsync("CLIENT ID"))[1..]} ERROR";
        await client.SendPipelineAsync("WAIT 9 0");

        await Eventually.IsTrueAsync("the client to wait", async () => await observer.ExecuteAsync(unblock) == ":1");

        Assert.StartsWith("-UNBLOCKED", await client.ReadReplyAsync());
        Assert.Equal(":0", await observer.ExecuteAsync(unblock));
    }

    [Fact]
    public async Task An_endless_WAIT_fails_when_the_leader_changes()
    {
        await using var own = await TestCluster.StartAsync(new() { Size = 3 });
        using var observer = await RedisClient.ConnectAsync(own.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(own.GetRedisPort("leader"));
        await client.SendPipelineAsync("WAIT 9 0");
        await Eventually.IsTrueAsync(
            "the client to wait", async () => (await observer.ExecuteAsync("CLIENT LIST")).Contains("cmd=wait"));

        (await own.PostAdminAsync("/admin/cut/600")).AssertOk();

        Assert.StartsWith("-UNBLOCKED", await client.ReadReplyAsync());
    }

    private static string Repeat(string prefix, int count, string suffix = "") =>
        string.Join(' ', Enumerable.Range(0, count).Select(i => $"{prefix}{i}{suffix}"));

    private Task<RedisClient> ConnectAsync() => RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
}
