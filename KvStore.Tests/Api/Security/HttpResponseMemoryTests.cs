using System.Net;
using KvStore.Transport;

namespace KvStore.Tests.Api;

/// <summary>What HTTP responses hold counts toward the budget of a node.</summary>
[Trait(Speed.Trait, Speed.Slow)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class HttpResponseMemoryTests : IDisposable
{
    private const int Megabyte = 1 << 20;
    private const int LargeMegabytes = 12; // More than the kernel buffers for a connection.

    private static readonly string Text = new('a', Megabyte);

    private readonly TestCertificateAuthority _authority = new("trusted authority");

    public void Dispose() => _authority.Dispose();

    [Theory]
    [InlineData("http", "runtime")]
    [InlineData("https", "")]
    public async Task Unread_responses_count_with_every_transport(string scheme, string sockets)
    {
        await using var cluster = await StartAsync(megabytes: 128, scheme, sockets);

        // In JSON, each zero byte takes six, so the response is more than the kernel buffers.
        Assert.Equal($":{2 * Megabyte}", await cluster.Leader.ExecuteAsync($"SETRANGE large {(2 * Megabyte) - 1} a"));
        await using (var stalled = new StalledClients(cluster.Leader))
        {
            await stalled.OpenHttpAsync(count: 5, Get("/keys/large"));
            await cluster.Leader.WaitUntilChargedAsync(30 * Megabyte);
        }

        await cluster.Leader.WaitUntilReleasedAsync();
    }

    [Fact]
    public async Task A_large_response_waits_for_room_which_a_client_that_does_not_read_must_give_up()
    {
        await using var cluster = await StartAsync(megabytes: 20);
        await AppendAsync(cluster.Leader, "large");
        await using var stalled = new StalledClients(cluster.Leader);
        await stalled.OpenHttpAsync(count: 1, Get("/keys/large"));
        await cluster.Leader.WaitUntilChargedAsync(LargeMegabytes * Megabyte);

        Assert.Equal(LargeMegabytes * Megabyte, (await cluster.Client.GetValueAsync("large")).Length);

        await cluster.Leader.WaitUntilReleasedAsync();
    }

    [Fact]
    public async Task A_value_that_exceeds_the_budget_is_refused_with_the_setting_to_raise()
    {
        await using var cluster = await StartAsync(megabytes: 8);
        await AppendAsync(cluster.Leader, "string");
        for (var i = 1; i <= LargeMegabytes; i++)
        {
            Assert.Equal($":{i}", await cluster.Leader.ExecuteAsync($"RPUSH list {Text}"));
        }

        foreach (var key in new[] { "string", "list" })
        {
            var problem = (await cluster.Client.GetKeyAsync(key)).AssertProblem(HttpStatusCode.ServiceUnavailable);
            Assert.Contains(MemoryBudget.Setting, problem.GetString("detail"), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_collection_that_takes_most_of_the_budget_is_sent_whole()
    {
        await using var cluster = await StartAsync(megabytes: 16);
        var value = string.Concat(Enumerable.Repeat("a😀é", 150_000));
        string[] fields = ["a", "b", "c", "d", "e"];
        foreach (var field in fields)
        {
            Assert.Equal(":1", await cluster.Leader.ExecuteAsync($"HSET hash {field} {value}"));
        }

        var hash = await cluster.Client.GetJsonAsync("/keys/hash");

        Assert.Equal(("hash", "hash"), (hash.GetString("key"), hash.GetString("type")));
        Assert.Equal(fields, hash.GetProperty("value").GetPropertyNames());
        Assert.All(fields, field => Assert.True(value == hash.GetProperty("value").GetString(field)));
        await cluster.Leader.WaitUntilReleasedAsync();
    }

    [Theory]
    [InlineData("large")]
    [InlineData("binary\0key")]
    public async Task A_scan_is_charged_for_the_large_value_that_it_is_sending(string key)
    {
        await using var cluster = await StartAsync(megabytes: 20);
        await AppendAsync(cluster.Leader, key);
        await using (var stalled = new StalledClients(cluster.Leader))
        {
            await stalled.OpenHttpAsync(count: 1, Get("/state"));
            await cluster.Leader.WaitUntilChargedAsync(LargeMegabytes * Megabyte);
        }

        await cluster.Leader.WaitUntilReleasedAsync();
        var state = await cluster.Client.GetJsonAsync("/state");
        var value = state.HasProperty("binary_keys")
            ? state.GetArray("binary_keys").Single().GetString("value")
            : state.GetProperty("store").GetString(key);
        Assert.Equal(LargeMegabytes * Megabyte, value.Length);
    }

    [Fact]
    public async Task A_large_change_counts_once_for_all_the_watchers_that_have_yet_to_read_it()
    {
        await using var cluster = await StartAsync(megabytes: 128);
        var from = await cluster.GetLastIndexAsync() + 1;
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync($"SET large {new string('a', LargeMegabytes << 20)}"));
        await cluster.Leader.WaitUntilReleasedAsync();

        await using (var stalled = new StalledClients(cluster.Leader))
        {
            await stalled.OpenHttpAsync(count: 12, Get($"/watch?from={from}"));
            await cluster.Leader.WaitUntilChargedAsync(LargeMegabytes * Megabyte);
        }

        await cluster.Leader.WaitUntilReleasedAsync();
        Assert.Equal(0, cluster.Leader.GetBudget().EvictionCount);
    }

    [Fact]
    public async Task A_write_whose_events_exceed_the_budget_reaches_its_watchers()
    {
        const int KeyCount = 20_000;
        await using var cluster = await StartAsync(megabytes: 16);
        var from = await cluster.GetLastIndexAsync() + 1;
        var value = new string('\u0001', 150); // In JSON, each of these takes six bytes.
        var pairs = Enumerable.Range(0, KeyCount).Select(i => $"{i:D5} {value}");
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync($"MSET {string.Join(' ', pairs)}"));

        using var watcher = await Watcher.StartAsync(cluster.Leader, $"/watch?from={from}");
        for (var i = 0; i < KeyCount; i++)
        {
            var put = await watcher.ReadEventAsync("put");
            Assert.Equal($"{i:D5}", put.GetString("key"));
            Assert.Equal(i == KeyCount - 1, watcher.LastEventId == put.GetString("token"));
        }

        Assert.Equal(0, cluster.Leader.GetBudget().EvictionCount);
    }

    private static string Get(string target) => $"GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n";

    // Builds a large string from requests that fit a small budget.
    private static async Task AppendAsync(TestNode node, string key)
    {
        for (var i = 1; i <= LargeMegabytes; i++)
        {
            Assert.Equal($":{i * Megabyte}", await node.ExecuteAsync($"APPEND {key} {Text}"));
        }

        await node.WaitUntilReleasedAsync();
    }

    private Task<TestCluster> StartAsync(int megabytes, string scheme = "http", string sockets = "")
    {
        var tls = scheme == "https" ? _authority.IssueNodeSettings("127.0.0.1") : [];
        var settings = new Dictionary<string, string>(tls)
        {
            [MemoryBudget.Setting] = $"{megabytes}",
            ["SOCKETS"] = sockets,
        };
        return TestCluster.StartAsync(new() { Size = 1, Scheme = scheme, Settings = settings });
    }
}
