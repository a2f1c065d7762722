using System.Net;
using KvStore.Client;
using KvStore.Node.Configuration;

namespace KvStore.Tests.Sharding;

/// <summary>How shards get their slots, and how they refuse a wrong setup. Of two, the first has the key b.</summary>
public sealed class ShardSetupTests
{
    [Theory]
    [InlineData("a=h:1 http://h:2 0-9000,b=h:3 http://h:4 9000-16383", "both a and b have 9000.")]
    [InlineData("a=h:1 http://h:2 0-8000,b=h:3 http://h:4 9000-16383", "no shard has 8001-8999.")]
    [InlineData("a=h:1 http://h:2 0-16382", "no shard has 16383.")]
    [InlineData("a=h:1 http://h:2 0-16383,b=h:3 http://h:4", "b has no slots")]
    [InlineData("a=h:1 http://h:2 0-16384", "'0-16384' of a is not a range")]
    [InlineData("a=h:1 http://h:2 9-1", "'9-1' of a is not a range")]
    [InlineData("a=:6390 http://h:2", "a lacks the host and the port")]
    [InlineData("a=0.0.0.0:6390 http://h:2", "a lacks the host and the port")]
    [InlineData("a=h http://h:2", "a lacks the host and the port")]
    [InlineData("a=h:1", "a lacks the URL")]
    [InlineData("h:1 http://h:2", "does not start with a name")]
    [InlineData("a=h:1 http://h:2,b=h:1 http://h:4", "two shards have h:1")]
    [InlineData("b=h:1 http://h:2", "SHARD is 'a', but must be a name in SHARDS: b")]
    [InlineData("", "there are not 1 to 256 shards")]
    public void An_invalid_list_of_shards_is_refused(string shards, string error) =>
        Assert.Contains(error, Assert.Single(Assert.Throws<SettingsException>(() => Read(shards)).Errors));

    [Theory]
    [InlineData("h", "the host and the port")]
    [InlineData(":6391", "the host and the port")]
    [InlineData("0.0.0.0:6391", "the host and the port")]
    [InlineData("redis://h:6391", "the host and the port")]
    [InlineData("H:3", "another address than that of the primary endpoint of b")]
    public void An_invalid_reader_address_is_refused(string reader, string expected)
    {
        var refusal = Assert.Throws<SettingsException>(() => Read("a=h:1 http://h:2,b=h:3 http://h:4", reader));

        Assert.Contains($"READER_ADDRESS is '{reader}', but must be {expected}", Assert.Single(refusal.Errors));
    }

    [Fact]
    public void A_reader_address_needs_shards()
    {
        var settings = new SettingsReader(name => name == "READER_ADDRESS" ? "h:1" : null);

        Assert.Null(ShardOptions.Read(settings));

        var refusal = Assert.Throws<SettingsException>(settings.ThrowIfInvalid);
        Assert.Contains("unset without SHARD", Assert.Single(refusal.Errors));
    }

    [Fact]
    public void A_shard_can_have_an_IPv6_address_a_URL_for_peers_and_several_ranges()
    {
        var options = Read("a=[::1]:6390 http://[::1]:8090/ https://inner 0-9 11-16383, b=h:1 http://h:2 10");

        Assert.Equal(new ShardAddress("a", "::1", 6390, "http://[::1]:8090", new("https://inner")), options.Shards[0]);
        Assert.Equal(["0-9 a", "10 b", "11-16383 a"], options.InitialSlots.Select(range => $"{range} {range.Shard}"));
    }

    [Fact]
    public async Task A_new_shard_waits_for_all_others_but_later_serves_without_them()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await first.StartAsync(first, second);
        await first.WaitForAsync("SET b 1", "-CLUSTERDOWN shard1 has no slots yet, and waits for shard2.");
        Assert.StartsWith("-CLUSTERDOWN", await first.Primary.ExecuteAsync("""EVAL "redis.call('set','a',1)" 0"""));
        (await first.Primary.Client.PutKeyAsync("b", "1")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        await second.StartAsync(first, second);
        await second.WaitForAsync("SET a 1", "+OK");
        await first.WaitForAsync("SET b 1", "+OK");

        await second.Nodes.StopAllAsync();
        await first.RestartAsync(first, second);

        Assert.Equal(":2", await first.Primary.ExecuteAsync("INCR b"));
        Assert.Equal($"-MOVED 15495 {second.RedisAddress}", await first.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task Shards_that_divide_the_slots_differently_do_not_start()
    {
        await using TestShard first = new("shard1"), second = new("shard2");

        await Task.WhenAll(first.StartAsync(first, second), second.StartAsync(second, first));

        await first.WaitForAsync("GET b", "shard1 and shard2 divide the slots differently");
        await second.WaitForAsync("GET b", "shard2 and shard1 divide the slots differently");
        await second.RestartAsync(first, second);
        await second.WaitForAsync("SET a 1", "+OK");
    }

    [Fact]
    public async Task A_shard_that_is_alone_and_empty_needs_explicit_slots_only_for_its_first_start()
    {
        await using TestShard shard = new("shard1");
        await shard.StartAsync();
        await shard.RestartAsync(shard);
        await shard.WaitForProblemAsync("add the slots 0-16383 to its entry");

        await shard.Nodes.StopAllAsync();
        shard.Nodes.Settings["SHARDS"] += " 0-16383";
        await shard.Nodes.InitializeAsync();

        await shard.WaitForAsync("SET a 1", "+OK");
        await shard.RestartAsync(shard);
        await shard.WaitForAsync("GET a", "$1 1");
    }

    [Fact]
    public async Task The_stored_slots_outlast_the_settings_and_neither_a_further_shard_nor_a_twin_gets_any()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await using TestShard third = new("shard3"), twin = new("shard2");
        await TestShard.StartAllAsync(first, second);

        await first.RestartAsync(third, second, first);
        await Task.WhenAll(third.StartAsync(third, second, first), twin.StartAsync(first, second));

        await third.WaitForAsync("GET b", "The slots already belong to shard1, shard2");
        await twin.WaitForAsync("GET a", "leads to other nodes with that name");
        Assert.Equal("+OK", await first.Primary.ExecuteAsync("SET b 1"));
        await first.RestartAsync(first);
        await first.WaitForAsync("GET a", $"-MOVED 15495 {second.RedisAddress}");
    }

    [Fact]
    public async Task A_new_shard_does_not_copy_the_slots_of_a_cluster_that_has_another_of_its_name()
    {
        await using TestShard first = new("shard1"), second = new("shard2"), stranger = new("shard2");
        await TestShard.StartAllAsync(first, second);

        await stranger.StartAsync(first, stranger);

        await stranger.WaitForAsync("SET a 1", "shard1 does not find these nodes at its address for shard2");
    }

    [Fact]
    public async Task A_node_without_the_name_of_a_shard_cannot_become_its_member()
    {
        await using TestShard shard = new("shard1", size: 3);
        await TestShard.StartAllAsync(shard);
        await shard.Nodes.StopNodeAsync("follower1");

        await shard.Nodes.StartNodeAsync("follower1", new() { ["SHARD"] = "", ["SHARDS"] = "" }, wipeData: true);

        await shard.Nodes.WaitForFollowerCauseAsync("follower1", "the same SHARD and SHARDS");
    }

    [Fact]
    public async Task No_client_is_sent_to_a_shard_of_another_cluster()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await using TestShard third = new("shard3"), other = new("shard3");
        await Task.WhenAll(TestShard.StartAllAsync(first, second, third), TestShard.StartAllAsync(other));

        await Task.WhenAll(first.RestartAsync(first, second, other), other.RestartAsync(first, second, other));

        await first.WaitForAsync("GET a", "leads to a shard of another cluster. Correct SHARDS.");
        await other.WaitForAsync("GET a", "-CLUSTERDOWN shard3 has the data of another cluster");
        Assert.StartsWith("*2 ", await first.Primary.ExecuteAsync("CLUSTER SLOTS"));
        Assert.Equal("+OK", await first.Primary.ExecuteAsync("SET b 1"));
        await Task.WhenAll(first.RestartAsync(first, second, third), other.RestartAsync(other));
        await first.WaitForAsync("GET a", $"-MOVED 15495 {third.RedisAddress}");
        await other.WaitForAsync("SET a 1", "+OK");
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_shard_with_wrong_addresses_serves_its_keys_again_once_they_are_corrected()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await using TestShard twin = new("shard1"), plain = new("shard2");
        await Task.WhenAll(TestShard.StartAllAsync(first, second), plain.StartAsync());
        await first.Primary.ExecuteAsync("SET b 1");
        await twin.StartAsync(twin, second);

        await first.RestartAsync(twin, second);
        await first.WaitForAsync("GET b", "leads to other nodes with that name");
        await first.RestartAsync(first, plain);
        await first.WaitForAsync("GET a", "leads to a cluster without shards");
        plain.PeerUrl = twin.Url;
        await first.RestartAsync(first, plain);
        await first.WaitForAsync("GET a", "leads to shard1. Correct SHARDS");
        await first.RestartAsync(first, second);

        await first.WaitForAsync("GET b", "$1 1");
        await first.WaitForAsync("GET a", $"-MOVED 15495 {second.RedisAddress}");
    }

    [Fact]
    public async Task A_cluster_with_keys_does_not_become_a_shard_and_a_shard_does_not_start_without_its_name()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await Task.WhenAll(first.StartAsync(), second.StartAsync(first, second));
        await first.Primary.ExecuteAsync("SET a kept");
        await second.WaitForAsync("GET a", "leads to a cluster without shards");

        await first.RestartAsync(first, second);
        await first.WaitForAsync("GET b", "shard1 has keys from before it was a shard");
        Assert.StartsWith("-CLUSTERDOWN", await first.Primary.ExecuteAsync("FLUSHALL"));
        await first.RestartAsync();
        Assert.Equal("$4 kept", await first.Primary.ExecuteAsync("GETDEL a"));
        await first.RestartAsync(first, second);
        await first.WaitForAsync("SET b 1", "+OK");

        var error = await Assert.ThrowsAsync<SettingsException>(() => first.RestartAsync());
        Assert.StartsWith("The data is that of shard1, but SHARD is ''.", Assert.Single(error.Errors));
        await first.RestartAsync(first, second);
        await first.WaitForAsync("GET b", "$1 1");
    }

    [Fact]
    public async Task One_of_two_shards_keeps_serving_if_the_other_belongs_to_another_cluster()
    {
        await using TestShard first = new("shard1"), second = new("shard2"), other = new("shard2");
        await Task.WhenAll(TestShard.StartAllAsync(first, second), TestShard.StartAllAsync(other));

        await first.RestartAsync(first, other);

        await first.WaitForAsync("GET a", "-CLUSTERDOWN");
        Assert.Equal("+OK", await first.Primary.ExecuteAsync("SET b 1"));
    }

    [Fact]
    public async Task A_follower_is_not_taken_for_a_cluster_without_shards()
    {
        await using TestShard first = new("shard1"), second = new("shard2", size: 3);
        await second.StartAsync(first, second);
        second.PeerUrl = second.Nodes.GetUrl("follower1");

        await first.StartAsync(first, second);

        await first.WaitForAsync("GET b", "is a follower. Put the URL of the shard's primary endpoint in SHARDS.");
        second.PeerUrl = null;
        await first.RestartAsync(first, second);
        await first.WaitForAsync("SET b 1", "+OK");
    }

    [Fact]
    public async Task A_shard_does_not_start_without_a_secret()
    {
        await using var nodes = new TestCluster
        {
            Size = 1,
            Settings = { ["SHARD"] = "a", ["SHARDS"] = "a=h:1 http://h:2", ["CLUSTER_SECRET"] = "" },
        };

        var error = await Assert.ThrowsAsync<SettingsException>(() => nodes.InitializeAsync().AsTask());

        Assert.StartsWith("CLUSTER_SECRET", Assert.Single(error.Errors));
    }

    [Fact]
    public async Task Every_shard_lists_the_unhealthy_followers_of_the_others()
    {
        await using TestShard first = new("shard1"), second = new("shard2", size: 3);
        await TestShard.StartAllAsync(first, second);

        await second.Nodes.StopNodeAsync("follower2");

        await Eventually.IsTrueAsync("follower2 to be listed", async () =>
            $"{await first.Primary.GetJsonAsync("/shards")}".Contains("""unhealthy_followers":["follower2"]"""));
    }

    [Fact]
    public async Task A_cluster_with_keys_becomes_the_first_shard_after_a_check_that_names_what_would_break()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await first.StartAsync();
        using var client = await first.Primary.ConnectRedisAsync();
        await client.ExecuteAsync("SWAPDB 1 2");
        await Eventually.SucceedsAsync(async () =>
        {
            var checking = first.RunToolAsync("shard convert --watch 0.3");
            while (!checking.IsCompleted)
            {
                await client.ExecutePipelineAsync(
                    "MSET a 1 b 2", "MULTI", "GET a", "GET b", "EXEC", "MGET a {a}x",
                    "EVAL \"redis.call('get', 'c')\" 0");
            }

            var check = await checking;
            Assert.Equal(3, check.ExitCode);
            Assert.Matches(
                "^A script .*\nA transaction with 'a' and 'b' .*\nMSET .*\nSWAPDB .*\nNothing", check.Output);
        });

        (await first.RunToolAsync("shard convert --watch 0.1 --force", TestRun.Token)).AssertSuccess();
        await Task.WhenAll(first.RestartAsync(first, second), second.StartAsync(first, second));

        await first.WaitForAsync("GET a", "$1 1");
        (await first.RunToolAsync("shard rebalance", TestRun.Token)).AssertSuccess();
        Assert.Equal("$1 1", await second.Primary.ExecuteAsync("GET a"));
    }

    private static ShardOptions Read(string shards, string? reader = null)
    {
        var settings = new SettingsReader(name => name switch { "SHARD" => "a", "SHARDS" => shards, _ => reader });
        var options = ShardOptions.Read(settings);
        settings.ThrowIfInvalid();
        return options!;
    }
}
