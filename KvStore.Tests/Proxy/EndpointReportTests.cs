namespace KvStore.Tests.Proxy;

/// <summary>What each node keeps for itself, as a client sees it that takes an endpoint for one server.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class EndpointReportTests : IAsyncLifetime
{
    private readonly ReaderScenario _test = new();
    private RedisClient _first = null!;
    private RedisClient _second = null!;

    public async ValueTask InitializeAsync()
    {
        await _test.InitializeAsync();
        _first = await _test.ConnectAsync();
        _second = await _test.ConnectAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _first.Dispose();
        _second.Dispose();
        await _test.DisposeAsync();
    }

    [Fact]
    public async Task A_monitor_sees_the_readers_of_other_nodes_and_no_writer()
    {
        Assert.Equal("+OK", await _first.ExecuteAsync("MONITOR"));

        await _test.Proxy.ExecuteAsync("SET written 1");
        await _second.ExecuteAsync("EVAL_RO \"return redis.call('get', 'read')\" 0");

        var lines = "";
        while (!lines.Contains("lua] \"get\" \"read\"", StringComparison.Ordinal))
        {
            lines += await _first.ReadReplyAsync();
        }

        Assert.Contains("\"EVAL_RO\"", lines);
        Assert.DoesNotContain("written", lines);
    }

    [Fact]
    public async Task All_readers_share_one_slow_log_and_its_threshold()
    {
        Assert.Equal("+OK", await _first.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0"));
        await _second.ExecuteAsync("GET slow-read");
        await _test.Proxy.ExecuteAsync("SET slow-write 1");
        Assert.Equal("+OK", await _second.ExecuteAsync("CONFIG SET slowlog-log-slower-than -1"));

        var log = await _first.ExecuteAsync("SLOWLOG GET");
        Assert.Single(log.Split(' '), "slow-read");
        Assert.DoesNotContain("slow-write", log);
        Assert.Equal(await _first.ExecuteAsync("SLOWLOG LEN"), await _second.ExecuteAsync("SLOWLOG LEN"));

        Assert.Equal("+OK", await _first.ExecuteAsync("SLOWLOG RESET"));
        Assert.Equal(":0", await _second.ExecuteAsync("SLOWLOG LEN"));
        Assert.Contains("slow-write", await _test.Proxy.ExecuteAsync("SLOWLOG GET"));
    }

    [Fact]
    public async Task The_slow_log_and_its_threshold_outlive_the_leader()
    {
        Assert.Equal("+OK", await _test.Proxy.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0"));
        await _test.Proxy.ExecuteAsync("SET slow-write 1");

        await _test.Cluster.StopNodeAsync("leader");
        Assert.Contains("slow-write", await _test.Proxy.ExecuteAsync("SLOWLOG GET 100"));
        Assert.EndsWith("$1 0", await _test.Proxy.ExecuteAsync("CONFIG GET slowlog-log-slower-than"));

        var restarted = await _test.Cluster.StartNodeAsync("leader");
        await Eventually.IsTrueAsync("the restarted node to have the threshold", async () =>
            await restarted.ExecuteAsync("CONFIG GET slowlog-log-slower-than") is [.., ' ', '0']);
    }

    [Fact]
    public async Task Denials_subscriptions_and_latencies_are_those_of_all_nodes()
    {
        await _second.ExecuteAsync("AUTH intruder guess");
        await _second.ExecuteAsync("STRLEN k");
        await _second.ExecuteAsync("SUBSCRIBE news");
        await _second.ExecuteAsync("PSUBSCRIBE new*");

        Assert.Contains("intruder", await _first.ExecuteAsync("ACL LOG"));
        Assert.Contains("intruder", await _test.Proxy.ExecuteAsync("ACL LOG"));
        Assert.Equal("*1 $4 news", await _first.ExecuteAsync("PUBSUB CHANNELS"));
        Assert.Equal(":1", await _test.Proxy.ExecuteAsync("PUBSUB NUMPAT"));
        Assert.Contains("calls :1", await _first.ExecuteAsync("LATENCY HISTOGRAM strlen"));

        await _first.ExecutePipelineAsync(["ACL LOG RESET", "CONFIG RESETSTAT"]);
        Assert.Equal("*0", await _first.ExecuteAsync("ACL LOG"));
        Assert.Equal("*0", await _first.ExecuteAsync("LATENCY HISTOGRAM strlen"));
    }

    [Fact]
    public async Task A_pause_holds_the_readers_of_other_nodes_and_no_writer()
    {
        var nodeId = await _test.FindNodeAsync(_second);
        Assert.Equal("+OK", await _first.ExecuteAsync("CLIENT PAUSE 600000 WRITE"));

        var publishing = _second.ExecuteAsync("PUBLISH news held");
        await _test.WaitUntilBlockedAsync(nodeId, publishing);
        Assert.Equal("+OK", await _test.Proxy.ExecuteAsync("SET k v"));
        Assert.False(publishing.IsCompleted);

        Assert.Equal("+OK", await _first.ExecuteAsync("CLIENT UNPAUSE"));
        Assert.Equal(":0", await publishing);
    }

    [Fact]
    public async Task An_answer_for_one_node_says_so()
    {
        var nodeId = await _test.FindNodeAsync(_first);

        foreach (var section in new[] { "clients", "stats", "memory", "cpu", "commandstats", "latencystats" })
        {
            Assert.Contains($"{section}_of_node:{nodeId}", await _first.ExecuteAsync($"INFO {section}"));
        }

        var replies = await _first.ExecutePipelineAsync(["MULTI", "CLIENT LIST", "EXEC"]);
        Assert.Contains("would reach only one node", replies[^1]);
    }
}
