using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveRestoreTests : SlotMoveTestBase
{
    private readonly TemporaryFolder _folder = new();

    private string BackupUrl => Path.Combine(_folder.Path, "backups");

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [InlineData(false, false, "$1 1")]
    [InlineData(false, true, "$1 2")]
    [InlineData(true, false, "$1 1")]
    [InlineData(true, true, "$1 2")]
    public async Task Snapshots_from_the_middle_of_a_move_give_a_key_one_owner(
        bool isHandedOver, bool isTargetLate, string value)
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        await RunAsync(Source, "SET a 1");
        var adding = await AddUntilAsync(response => isHandedOver ? response.IsHandedOver : response.Index > 0);
        await CopyAsync(Source, source);
        await (isTargetLate ? Task.CompletedTask : CopyAsync(Target, target));
        await ResumeAsync(adding);
        await RunAsync(Target, "SET a 2");
        await (isTargetLate ? CopyAsync(Target, target) : Task.CompletedTask);

        await source.StartAsync(source, target);
        Assert.StartsWith("-CLUSTERDOWN shard1 is new or restored", await source.Primary.ExecuteAsync("GET a"));
        await target.StartAsync(source, target);

        var (owner, other) = isTargetLate ? (target, source) : (source, target);
        await owner.WaitForAsync("GET a", value);
        await other.WaitForAsync("GET a", $"-MOVED 15495 {owner.RedisAddress}");
        await other.WaitUntilEmptyAsync();
    }

    [Fact]
    public async Task Once_the_source_has_deleted_the_keys_the_backups_of_the_target_have_them()
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        Source.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        Target.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        await Task.WhenAll(Source.RestartAsync(Source), Target.RestartAsync(Source, Target));
        await RunAsync(Source, "RPUSH a 1");
        await Source.RunToolAsync("backup create", TestRun.Token);
        var index = (await Source.Primary.GetStatusAsync()).GetInt64("commit_index");
        (await AddAsync()).AssertSuccess();
        var data = Path.Combine(_folder.Path, "restored");

        (await KvStoreCli.RunAsync("backup", "restore", "--url", BackupUrl, "--data", data)).AssertSuccess();

        Directory.Move(Path.Combine(data, "shard1"), source.Nodes.GetDataDirectory("leader"));
        Directory.Move(Path.Combine(data, "shard2"), target.Nodes.GetDataDirectory("leader"));
        await TestShard.StartAllAsync(source, target);
        Assert.Equal([":1"], await RunAsync(target, "LLEN a"));

        await RunAsync(Target, "DEL a");
        (await Source.RunToolAsync(
            $"backup restore-keys --url {BackupUrl}/shard1 --index {index} --match a", TestRun.Token))
            .AssertSuccess();
        Assert.Equal([":1"], await RunAsync(Target, "LLEN a"));
    }

    [Fact]
    public async Task A_restored_target_keeps_its_copy_if_the_restored_source_has_none()
    {
        await using TestShard source = new("shard1"), target = new("shard2");
        await RunAsync(Source, "SET a 1");
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        await CopyAsync(Target, target);
        await ResumeAsync(adding);
        await CopyAsync(Source, source);

        await TestShard.StartAllAsync(source, target);

        Assert.Equal(["$1 1"], await RunAsync(target, "GET a"));
    }

    [Fact]
    public async Task A_shard_that_is_restored_to_before_another_was_added_gives_way_to_it_if_the_operator_agrees()
    {
        await using var restored = new TestShard("shard1");
        await CopyAsync(Source, restored);
        (await AddAsync()).AssertSuccess();
        await Task.WhenAll(restored.StartAsync(restored), Target.RestartAsync(restored, Target));
        await restored.WaitForProblemAsync("SHARDS names no other shard");
        (await Target.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token))
            .AssertError(1, "none of the shards");
        await restored.RestartAsync(restored, Target);
        await restored.WaitForProblemAsync("shard2 was added after the restored point");

        (await restored.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token)).AssertSuccess();

        await restored.WaitForAsync("GET a", Moved);
    }

    [Theory]
    [InlineData(true, "")]
    [InlineData(true, " --remove")]
    [InlineData(false, "")]
    [InlineData(false, " --remove")]
    public async Task The_moving_keys_survive_the_loss_of_either_shard_in_a_handover(bool isSourceLost, string option)
    {
        var (lost, survivor) = isSourceLost ? (Source, Target) : (Target, Source);
        await RunAsync(Source, "SET a 1");
        StopsAt = response => response.IsHandedOver;
        using var interrupt = new CancellationTokenSource();
        var adding = Source.RunToolAsync($"shard add {Target.Url}", interrupt.Token);
        await Stopped.Task.WaitAsync(Eventually.Deadline, TestRun.Token);
        await interrupt.CancelAsync();
        await adding;
        await Task.WhenAll(Source.Nodes.StopAllAsync(), Target.Nodes.StopAllAsync());
        Directory.Delete(lost.DataDirectory, recursive: true);
        await Task.WhenAll(Source.RestartAsync(Source, Target), Target.RestartAsync(Source, Target));
        await lost.WaitForProblemAsync("has started without its data");

        (await survivor.RunToolAsync($"shard recover {lost.Name} --accept-data-loss{option}", TestRun.Token))
            .AssertSuccess();

        Assert.Equal(["$1 1"], await RunAsync(survivor, "GET a"));
    }

    private async Task CopyAsync(TestShard from, TestShard to)
    {
        var file = Path.Combine(_folder.Path, from.Name);
        Assert.Equal(0, (await from.RunToolAsync($"snapshot save {file}")).ExitCode);
        var dataDirectory = to.Nodes.GetDataDirectory("leader");
        Assert.Equal(0, (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", dataDirectory)).ExitCode);
    }
}
