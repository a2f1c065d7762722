using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>
/// Two shards with backups. The first has the keys b and c, and the second d and a. A third shard would get c and a.
/// </summary>
public abstract class ShardDisasterTestBase : IAsyncLifetime
{
    private readonly TemporaryFolder _folder = new();
    private readonly List<TestShard> _shards = [];

    protected ShardDisasterTestBase()
    {
        First = Create("shard1");
        Second = Create("shard2");
    }

    protected TestShard First { get; }

    protected TestShard Second { get; }

    protected string BackupUrl => Path.Combine(_folder.Path, "backups");

    public async ValueTask InitializeAsync()
    {
        await TestShard.StartAllAsync(First, Second);
        await SetAsync(First, "c", "old");
        await SetAsync(Second, "a", "old");
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_shards.Select(shard => shard.DisposeAsync().AsTask()));
        _folder.Dispose();
        GC.SuppressFinalize(this);
    }

    protected static async Task SetAsync(TestShard shard, string key, string value) =>
        Assert.Equal("+OK", await shard.Primary.ExecuteAsync($"SET {key} {value}"));

    protected TestShard Create(string name)
    {
        _shards.Add(new TestShard(name) { Nodes = { Settings = { ["BACKUP_URL"] = BackupUrl } } });
        return _shards[^1];
    }

    protected string CreatePath() => Path.Combine(_folder.Path, $"{Guid.NewGuid():N}");

    protected async Task<TestShard> AddThirdAsync()
    {
        var third = Create("shard3");
        await third.StartAsync(First, Second, third);
        (await First.RunToolAsync($"shard add {third.Url}")).AssertSuccess();
        return third;
    }

    protected async Task BackUpAsync() => (await First.RunToolAsync("backup create")).AssertSuccess();

    /// <summary>Restores the latest point into a new directory, and returns that.</summary>
    /// <param name="shard">The name of one shard; empty for all.</param>
    protected async Task<string> RestoreAsync(string shard = "", params string[] options)
    {
        var data = CreatePath();
        (await TryRestoreAsync(shard, data, options)).AssertSuccess();
        return data;
    }

    private protected Task<CliResult> TryRestoreAsync(string shard, string data, params string[] options) =>
        KvStoreCli.RunAsync(["backup", "restore", "--url", Path.Combine(BackupUrl, shard), "--data", data, .. options]);

    /// <summary>Stops a shard, and gives it another data directory or none. Returns where the old one is.</summary>
    protected async Task<string> SwapDataAsync(TestShard shard, string? data)
    {
        await shard.Nodes.StopAllAsync();
        var old = CreatePath();
        Directory.Move(Directory.CreateDirectory(shard.DataDirectory).FullName, old);
        if (data is not null)
        {
            Directory.Move(data, shard.DataDirectory);
        }

        return old;
    }

    /// <summary>Starts the first two shards on the result of a restore of all.</summary>
    protected async Task StartRestoredAsync(string data, params TestShard[] listed)
    {
        await SwapDataAsync(First, Path.Combine(data, First.Name));
        await SwapDataAsync(Second, Path.Combine(data, Second.Name));
        await Task.WhenAll(First.RestartAsync(listed), Second.RestartAsync(listed));
    }
}
