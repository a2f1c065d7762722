using System.Text;
using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveRoomTests : SlotMoveTestBase
{
    private static readonly string Value = new('x', 1_000);

    [Theory]
    [InlineData("allkeys-lru", 1)]
    [InlineData("volatile-lru", 0)]
    public async Task Three_full_caches_become_one_and_keep_what_may_not_be_evicted(string policy, int keptDatabase)
    {
        await using TestShard first = new("shard1"), second = new("shard2"), third = new("shard3");
        await TestShard.StartAllAsync(first, second, third);
        var reads = new List<string>();
        foreach (var shard in new[] { first, second, third })
        {
            var kept = ListKeys(shard, "kept", 20);
            reads.AddRange(kept.Select(key => $"EXISTS {key}"));
            await RunAsync(shard, $"CONFIG SET maxmemory-db0 300000 maxmemory-policy-db0 {policy}");
            await RunAsync(shard, [$"SELECT {keptDatabase}", .. kept.Select(key => $"SET {key} {Value}")]);
            await RunAsync(shard, [.. ListKeys(shard, "key", 400).Select(key => $"SET {key} {Value} EX 3600")]);
        }

        foreach (var name in new[] { "shard3", "shard2" })
        {
            var removing =
                first.RunToolAsync($"shard remove {name}", TestRun.Token).WaitAsync(Eventually.Deadline, TestRun.Token);
            using var client = await first.Primary.ConnectRedisAsync();
            for (var i = 0; !removing.IsCompleted; i++)
            {
                client.RenewDeadline();
                Assert.Equal("+OK", await client.ExecuteAsync($"SET {{b}}{i} {Value} EX 3600"));
            }

            (await removing).AssertSuccess();
        }

        var replies = await RunAsync(first, [$"SELECT {keptDatabase}", .. reads]);
        Assert.All(replies[1..], reply => Assert.Equal(":1", reply));
    }

    [Fact]
    public async Task A_cache_accepts_writes_while_the_keys_of_moving_slots_fill_it()
    {
        await RunAsync(Source, [.. Enumerable.Range(0, 100).Select(i => $"SET {{a}}{i} {Value}")]);
        var adding = await AddUntilAsync(response => response.IsHandedOver);

        await RunAsync(Source, "CONFIG SET maxmemory 95000 maxmemory-policy allkeys-lru", $"SET b {Value}");

        await ResumeAsync(adding);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task A_cache_at_twice_its_limit_refuses_writes_until_the_move_has_ended()
    {
        await RunAsync(Source, [.. Enumerable.Range(0, 100).Select(i => $"SET {{a}}{i} {Value}")]);
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        await RunAsync(Source, "CONFIG SET maxmemory 40000 maxmemory-policy allkeys-lru");

        Assert.StartsWith("-OOM", await Source.Primary.ExecuteAsync("SET b 1"));

        await ResumeAsync(adding);
        await RunAsync(Source, "SET b 1");
        Assert.Equal([":100"], await RunAsync(Target, "DBSIZE"));
    }

    [Fact]
    public async Task No_slot_moves_until_the_keys_without_a_TTL_fit()
    {
        (await AddAsync()).AssertSuccess();
        await RunAsync(Target, [.. ListKeys(Target, "kept", 150).Select(key => $"SET {key} {Value}")]);
        await RunAsync(Source, "CONFIG SET maxmemory 100000 maxmemory-policy volatile-lru");

        Assert.Contains("Raise maxmemory", (await RemoveAsync()).Error);

        Assert.Equal([":150"], await RunAsync(Target, "DBSIZE"));
        await RunAsync(Source, "CONFIG SET maxmemory 200000");
        (await RemoveAsync()).AssertSuccess();
        Assert.Equal([":150"], await RunAsync(Source, "DBSIZE"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Keys_move_if_they_fit_the_quota_once_they_are_compressed()
    {
        await AddWithQuotaAsync();
        foreach (var keys in ListKeys(Target, "key", 4_000).Chunk(100))
        {
            // The quota refuses writes until the memtable is compressed.
            using var client = await Target.Primary.ConnectRedisAsync();
            string[] writes = [.. keys.Select(key => $"SET {key} {new string('x', 10_000)}")];
            await Eventually.IsTrueAsync(
                "room", async () => (await client.ExecutePipelineAsync(writes)).All(reply => reply == "+OK"));
        }

        (await RemoveAsync()).AssertSuccess();

        Assert.Equal([":4000"], await RunAsync(Source, "DBSIZE"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Keys_that_exceed_the_quota_move_once_it_is_raised()
    {
        await AddWithQuotaAsync();
        await Task.WhenAll(WriteRandomAsync(Source, "key", 1_400), WriteRandomAsync(Target, "key", 1_400));

        Assert.Contains("Raise QUOTA_MB", (await RemoveAsync()).Error);

        Source.Nodes.Settings["QUOTA_MB"] = "64";
        await Source.RestartAsync(Source);
        (await RemoveAsync()).AssertSuccess();
        Assert.Equal([":2800"], await RunAsync(Source, "DBSIZE"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Two_caches_that_fill_their_quotas_become_one()
    {
        await RunAsync(Source, "CONFIG SET maxmemory-policy-db0 allkeys-lru", "SELECT 1", "SET a 1", "SET b 1");
        await AddWithQuotaAsync();
        await Task.WhenAll(WriteRandomAsync(Source, "key", 2_600), WriteRandomAsync(Target, "key", 2_600));

        var removing = RemoveAsync();
        while (!removing.IsCompleted)
        {
            await WriteRandomAsync(Source, "{b}", 1);
        }

        (await removing).AssertSuccess();
        Assert.Equal(["+OK", ":2"], await RunAsync(Source, "SELECT 1", "DBSIZE"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Many_small_keys_with_a_TTL_make_no_room_for_large_ones_without()
    {
        (await AddAsync()).AssertSuccess();
        await RunAsync(Target, [.. ListKeys(Target, "a", 100).Select(key => $"SET {key} 1 EX 3600")]);
        await RunAsync(Source, [.. ListKeys(Source, "a", 6_000).Select(key => $"SET {key} 1 EX 3600")]);
        await Task.WhenAll(WriteRandomAsync(Source, "kept", 1_700), WriteRandomAsync(Target, "kept", 800));
        await RunAsync(Source, "CONFIG SET maxmemory 20000000 maxmemory-policy volatile-lru");

        Assert.Contains("maxmemory", (await RemoveAsync()).Error);

        Assert.Equal([":900"], await RunAsync(Target, "DBSIZE"));
        await Source.WaitForAsync("SET b 1", "+OK");
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task A_copy_that_reaches_the_quota_leaves_room_for_clients()
    {
        await AddWithQuotaAsync();
        await Task.WhenAll(WriteRandomAsync(Source, "key", 1_400), WriteRandomAsync(Target, "key", 1_400));
        OnSending = request => request.DatabaseBytes.Clear(); // The offer seems to fit.

        var removing = RemoveAsync();
        while (!removing.IsCompleted)
        {
            await RunAsync(Source, "SET b 1", "DEL b");
        }

        Assert.Contains("add space", (await removing).Error);
    }

    private static List<string> ListKeys(TestShard shard, string prefix, int count)
    {
        var map = shard.Nodes.Leader.Services.GetRequiredService<ShardRouter>().Map!;
        var keys = Enumerable.Range(0, int.MaxValue).Select(number => $"{prefix}{number}");
        return [.. keys.Where(key => map.Owns(HashSlot.Of(Encoding.ASCII.GetBytes(key)))).Take(count)];
    }

    // The values have 10,000 bytes, and hardly compress.
    private static async Task WriteRandomAsync(TestShard shard, string prefix, int count)
    {
        const string Letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
        var random = new Random(1);
        foreach (var keys in ListKeys(shard, prefix, count).Chunk(100))
        {
            await RunAsync(shard, [.. keys.Select(key => $"SET {key} {random.GetString(Letters, 10_000)}")]);
        }
    }

    private async Task AddWithQuotaAsync()
    {
        Source.Nodes.Settings["QUOTA_MB"] = "24";
        Target.Nodes.Settings["QUOTA_MB"] = "24";
        await Task.WhenAll(Source.RestartAsync(Source), Target.RestartAsync(Source, Target));
        (await AddAsync()).AssertSuccess();
    }

    private Task<CliResult> RemoveAsync() => Source.RunToolAsync("shard remove shard2").WaitAsync(Eventually.Deadline);
}
