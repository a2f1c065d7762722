using KvStore.Transport;

namespace KvStore.Tests.Proxy;

/// <summary>What a Redis session holds counts toward the budget of its proxy.</summary>
public sealed class RedisSessionMemoryTests(RedisSessionMemoryTests.RoomyNode node)
    : IClassFixture<RedisSessionMemoryTests.RoomyNode>, IAsyncLifetime
{
    private const int Megabyte = 1 << 20;

    private TestProxy _proxy = null!;

    public async ValueTask InitializeAsync() =>
        _proxy = await node.Cluster.StartProxyAsync(new() { [MemoryBudget.Setting] = "6" });

    public ValueTask DisposeAsync() => _proxy.DisposeAsync();

    [Fact]
    public async Task Unfinished_requests_are_kept_only_while_there_is_room_and_can_all_be_finished()
    {
        var request = RedisClient.Encode($"SET unfinished {new string('a', 1_500_000)}");
        var clients = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => _proxy.ConnectRedisAsync()));
        await clients[0].SendAsync(request.AsMemory(..^1));
        await _proxy.WaitUntilChargedAsync(request.Length);

        await Task.WhenAll(clients[1..].Select(client => client.SendAsync(request.AsMemory(..^1))));

        Assert.Equal("+OK", await _proxy.ExecuteAsync("SET city Soroca"));
        foreach (var client in clients)
        {
            using (client)
            {
                await client.SendAsync(request.AsMemory(^1..));
                Assert.Equal("+OK", await client.ReadReplyAsync());
            }
        }

        await _proxy.WaitUntilReleasedAsync();
    }

    [Fact]
    public async Task Clients_that_do_not_read_their_replies_are_disconnected()
    {
        Assert.Equal($":{Megabyte}", await _proxy.ExecuteAsync($"SETRANGE large {Megabyte - 1} a"));
        await using (var stalled = new StalledClients(_proxy))
        {
            await stalled.OpenRedisAsync(count: 16, string.Concat(Enumerable.Repeat("GET large\r\n", 8)));

            await _proxy.WaitForEvictionAsync();
            Assert.Equal("+OK", await _proxy.ExecuteAsync("SET city Soroca"));
        }

        await _proxy.WaitUntilReleasedAsync();
        await _proxy.WaitForMetricAsync("redis_clients", 0);
    }

    [Fact]
    public async Task A_client_with_too_many_subscriptions_is_disconnected_and_one_that_unsubscribes_is_not()
    {
        using var client = await _proxy.ConnectRedisAsync();
        using var other = await _proxy.ConnectRedisAsync();
        Assert.Equal("+PONG", await other.ExecuteAsync("PING"));
        for (var batch = 0; batch < 80; batch++)
        {
            Assert.True(await TryExecuteAsync("SUBSCRIBE", batch) && await TryExecuteAsync("UNSUBSCRIBE", batch));
        }

        var batchCount = 0;
        while (batchCount < 80 && await TryExecuteAsync("SUBSCRIBE", batchCount))
        {
            batchCount++;
        }

        Assert.InRange(batchCount, 1, 79);
        Assert.Equal("+OK", await other.ExecuteAsync("SET city Soroca"));
        await _proxy.WaitUntilReleasedAsync();

        async Task<bool> TryExecuteAsync(string command, int batch)
        {
            var channels = Enumerable.Range(0, 100).Select(i => $"{batch}:{i}:".PadRight(1_000, 'c')).ToList();
            try
            {
                await client.SendPipelineAsync($"{command} {string.Join(' ', channels)}");
                return (await client.ReadRepliesAsync(channels.Count))[^1] != RedisClient.Closed;
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    [Fact]
    public async Task A_blocked_client_that_is_disconnected_for_its_memory_releases_it()
    {
        await using var stalled = new StalledClients(_proxy);
        var unread = string.Concat(Enumerable.Repeat($"ECHO {new string('a', 10_000)}\r\n", 200));
        await stalled.OpenRedisAsync(count: 1, $"BLPOP queue 0\r\n{unread}");
        await _proxy.WaitUntilChargedAsync(256 << 10);

        var budget = _proxy.GetBudget();
        var accounts = new List<MemoryAccount>();
        while (budget.EvictionCount == 0)
        {
            accounts.Add(budget.Open(() => "an idle client", () => { }));
        }

        accounts.ForEach(account => account.Dispose());
        await _proxy.WaitForMetricAsync("redis_clients", 0);
        await _proxy.WaitUntilReleasedAsync();
    }

    /// <summary>A single node that has far more memory for clients than each test's proxy.</summary>
    public sealed class RoomyNode : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new() { Size = 1, Settings = { [MemoryBudget.Setting] = "1024" } };

        public ValueTask InitializeAsync() => Cluster.InitializeAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
