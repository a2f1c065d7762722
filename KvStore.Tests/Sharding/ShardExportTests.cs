using KvStore.Rdb;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary><c>kvstore export</c> while slots move.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardExportTests : SlotMoveTestBase
{
    private readonly TemporaryFolder _folder = new();

    private string Export => $"export {Path.Combine(_folder.Path, "dump.rdb")}";

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_slot_is_in_one_file_during_and_after_its_move_and_a_handover_fails_the_export()
    {
        await RunAsync(Source, "SET a moves", "SET b stays");
        var adding = await AddUntilAsync(response => response.IsHandedOver);

        var during = await Source.RunToolAsync(Export, TestRun.Token);
        await ResumeAsync(adding);

        Assert.Equal(1, during.ExitCode);
        Assert.Empty(Directory.GetFileSystemEntries(_folder.Path));
        await Eventually.IsTrueAsync("an export", async () => (await Source.RunToolAsync(Export)).ExitCode == 0);
        Assert.Equal(["b"], ReadNames("dump-shard1.rdb"));
        Assert.Equal(["a"], ReadNames("dump-shard2.rdb"));
    }

    [Fact]
    public async Task An_export_to_a_server_fails_when_slots_move_and_then_takes_all_shards()
    {
        await using var copy = await TestCluster.StartAsync(new() { Size = 1 });
        await RunAsync(Source, "SET a moves", "SET b stays");
        var command = $"export --to {copy.Leader.RedisAddress}";
        var export = Source.RunToolAsync(command, TestRun.Token);
        await ExportSamples.WaitForAsync(export, copy.Leader.RedisPort, ":2", "DBSIZE");

        (await AddAsync()).AssertSuccess();

        (await export).AssertError(1, "Slots have moved");
        await RunAsync(Target, "DEL a", "SET {a}new 1");
        (await Source.RunToolAsync($"{command} --replace --once", TestRun.Token)).AssertSuccess();
        Assert.Equal("*2 $1 b $6 {a}new", await copy.Leader.ExecuteAsync("KEYS *"));
    }

    private IEnumerable<string> ReadNames(string file) =>
        new RdbFile(new RdbReader(File.ReadAllBytes(Path.Combine(_folder.Path, file)))).ReadKeys()
            .Select(key => Encoding.UTF8.GetString(key.Name.Span));
}
