namespace KvStore.Tests.Sharding;

/// <summary>What <c>kvstore shard add</c> compares between a new shard and the cluster.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class NewShardCheckTests
{
    [Fact]
    public async Task A_shard_is_added_only_with_the_backups_and_the_environment_of_the_cluster()
    {
        using var folder = new TemporaryFolder();
        await using TestShard first = new("shard1"), second = new("shard2");
        first.Nodes.Settings["BACKUP_URL"] = folder.Path;
        await TestShard.StartAllAsync(first);
        await second.StartAsync(first, second);
        var add = $"shard add {second.Url}";

        (await first.RunToolAsync(add, TestRun.Token))
            .AssertError(1, $"BACKUP_URL is unset on shard2, but '{folder.Path}' on shard1");

        var different = new Dictionary<string, string>
        {
            ["BACKUP_URL"] = Path.Combine(folder.Path, "other"),
            ["BACKUP_RETENTION_HOURS"] = "1",
            ["REDIS_PASSWORD"] = "hunter2",
            ["ALLOW_FLUSH"] = "false",
            ["NOTIFY_KEYSPACE_EVENTS"] = "KEA",
            ["MAXMEMORY_POLICY_DB1"] = "allkeys-lru",
        };
        different.ToList().ForEach(setting => second.Nodes.Settings[setting.Key] = setting.Value);
        await second.RestartAsync(first, second);
        var refusal = await first.RunToolAsync(add, TestRun.Token);
        Assert.All(different.Keys, name => refusal.AssertError(1, $"{name} is"));
        Assert.DoesNotContain("hunter2", refusal.Error);
        Assert.DoesNotContain("shard2", $"{await first.Primary.GetJsonAsync("/shards")}");

        different.Keys.ToList().ForEach(name => second.Nodes.Settings.Remove(name));
        second.Nodes.Settings["ALLOW_FLUSH"] = "true";
        second.Nodes.Settings["BACKUP_URL"] = $"{folder.Path}/";
        await second.RestartAsync(first, second);
        (await first.RunToolAsync(add, TestRun.Token)).AssertSuccess();
    }

    [Fact]
    public async Task Adding_a_shard_warns_of_users_on_which_the_members_disagree()
    {
        await using TestShard first = new("shard1"), second = new("shard2"), third = new("shard3");
        await TestShard.StartAllAsync(first, second);
        await third.StartAsync(first, second, third);
        await first.Primary.ExecuteAsync("ACL SETUSER shop");

        var result = await first.RunToolAsync($"shard add {third.Url}", TestRun.Token);

        Assert.Contains("Warning: The shards differ in: user shop.", result.AssertSuccess().Error);
    }
}
