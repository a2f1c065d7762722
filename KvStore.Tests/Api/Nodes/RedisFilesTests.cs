using System.Net;
using KvStore.Storage;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Api;

/// <summary>A new node that is given the volume of a Redis server.</summary>
public sealed class RedisFilesTests : IDisposable
{
    private static readonly byte[] RdbFile = [.. "REDIS0004"u8, 0, 4, .. "city"u8, 6, .. "Soroca"u8, 0xFF];

    private readonly TemporaryFolder _volume = new();

    public void Dispose() => _volume.Dispose();

    [Theory]
    [InlineData("", "dump.rdb")]
    [InlineData("", "data/dump.rdb")] // Bitnami's layout.
    [InlineData("data/leader", "data/dump.rdb")] // The defaults of this image and of Redis's.
    public async Task The_node_stops_with_the_steps_that_import_an_RDB_file(string dataDirectory, string file)
    {
        await using var cluster = new TestCluster { Size = 1 };
        await CreateAsync(file);

        var lines = await GetRefusalAsync(cluster, dataDirectory);

        var advised = lines[1].Split("DATA_DIR=")[1].Split(", or")[0];
        var node = await cluster.StartNodeAsync("leader", new() { ["DATA_DIR"] = advised });
        await cluster.WaitUntilHealthyAsync();
        Assert.StartsWith("  kvstore import ", lines[^1], StringComparison.Ordinal);
        string[] arguments = [.. lines[^1].Trim().Split(' ')[1..].Select(word => word.Trim('\''))];
        (await KvStoreCli.RunAsync(arguments)).AssertSuccess();
        Assert.Equal("$6 Soroca", await node.ExecuteAsync("GET city"));
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task The_steps_work_for_a_node_with_a_password_and_a_CA_but_no_certificate()
    {
        const string Password = "p@ss/w+rd=";
        using var authority = new TestCertificateAuthority("authority");
        await using var cluster = new TestCluster
        {
            Size = 1,
            Settings = { ["REDIS_PASSWORD"] = Password, ["TLS_CA_CERT_FILE"] = authority.CaCertificateFile },
        };
        await CreateAsync("dump.rdb");

        var lines = await GetRefusalAsync(cluster, dataDirectory: "");

        Assert.Contains(lines, line => line.Contains("PASSWORD, percent-encoded", StringComparison.Ordinal));
        Assert.DoesNotContain(lines, line => line.Contains("p@ss", StringComparison.Ordinal));
        var node = await cluster.StartNodeAsync("leader");
        await node.WaitForHealthAsync(HttpStatusCode.OK);
        using var redis = await node.ConnectRedisAsync();
        var target = lines[^1].Split(" --to ")[1].Replace("PASSWORD", Uri.EscapeDataString(Password));
        (await KvStoreCli.RunAsync(["import", Path.Combine(_volume.Path, "dump.rdb"), "--to", target])).AssertSuccess();
        Assert.Equal(["+OK", "$6 Soroca"], await redis.ExecutePipelineAsync($"AUTH {Password}", "GET city"));
    }

    [Theory]
    [InlineData("appendonlydir/shop.aof.manifest", "shop.aof")]
    [InlineData("appendonly.aof", "appendonly.aof")]
    [InlineData("redis/data/appendonlydir/appendonly.aof.1.base.rdb", "appendonly.aof")]
    public async Task An_AOF_is_to_be_loaded_by_Redis(string file, string name)
    {
        await using var cluster = new TestCluster { Size = 1 };
        await CreateAsync(file);

        var lines = await GetRefusalAsync(cluster, dataDirectory: "");

        Assert.Matches($"^  redis-server --dir .* --appendonly yes --appendfilename {name} .* --port 6400$", lines[^2]);
        Assert.StartsWith("  kvstore import 127.0.0.1:6400 --once --to ", lines[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_has_a_store_ignores_the_files()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await cluster.StopAllAsync();
        var file = Path.Combine(cluster.GetDataDirectory("leader"), "dump.rdb");
        await File.WriteAllBytesAsync(file, RdbFile, TestRun.Token);

        Assert.True((await cluster.StartNodeAsync("leader")).IsRunning);
    }

    private async Task<string[]> GetRefusalAsync(TestCluster cluster, string dataDirectory)
    {
        var directory = Path.Combine(_volume.Path, dataDirectory);
        var refusal = await Assert.ThrowsAsync<StorageException>(
            () => cluster.StartNodeAsync("leader", new() { ["DATA_DIR"] = directory }));
        Assert.False(DataDirectory.HasHadStore(directory));
        return refusal.Message.Split(Environment.NewLine);
    }

    private async Task CreateAsync(string file)
    {
        var path = Path.Combine(_volume.Path, file);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        await File.WriteAllBytesAsync(path, RdbFile, TestRun.Token);
    }
}
