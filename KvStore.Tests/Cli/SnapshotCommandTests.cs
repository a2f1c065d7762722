using System.Formats.Tar;
using System.IO.Compression;
using System.Net;
using Google.Protobuf;
using KvStore.Backup;
using KvStore.Storage;
using KvStore.Tests.Storage;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore snapshot save</c> and <c>kvstore snapshot restore</c>.</summary>
public sealed class SnapshotCommandTests : IDisposable
{
    private const int TarBlockBytes = 512;

    private readonly TemporaryFolder _folder = new();

    private string SnapshotPath => Path.Combine(_folder.Path, "backup.snap");

    private string DataDirectory => Path.Combine(_folder.Path, "data");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_new_cluster_bootstraps_from_the_snapshot_of_a_running_node()
    {
        long version;
        await using (var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 }))
        {
            version = await WriteTestDataAsync(cluster);
            var addresses = $"127.0.0.1:{FreePort.Next()},{cluster.Followers[0].Url}";

            var result = await KvStoreCli.RunAsync("snapshot", "save", "--node", addresses, SnapshotPath, "--json");

            var saved = result.AssertSuccess().Json;
            Assert.Equal(SnapshotPath, saved.GetString("file"));
            Assert.Equal("follower1", saved.GetString("source"));
            Assert.InRange(saved.GetInt64("index"), version, await cluster.GetLastIndexAsync());
            Assert.Equal(new FileInfo(SnapshotPath).Length, saved.GetInt64("size_bytes"));
        }

        await AssertRestoresTestDataAsync(version);
    }

    [Fact]
    public async Task A_new_cluster_bootstraps_from_the_data_directory_of_a_stopped_node()
    {
        long version;
        await using (var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 }))
        {
            version = await WriteTestDataAsync(cluster);
            string[] save = ["snapshot", "save", "--data", cluster.GetDataDirectory("follower1"), SnapshotPath];
            (await KvStoreCli.RunAsync(save)).AssertExitCode(1); // The running node has locked its database.

            await cluster.StopNodeAsync("follower1");
            (await KvStoreCli.RunAsync(save)).AssertSuccess();
        }

        await AssertRestoresTestDataAsync(version);
    }

    [Fact]
    public async Task Saving_takes_the_password_of_a_cluster_without_a_secret()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 1, Settings = { ["REDIS_PASSWORD"] = "pä:ss" } });
        string[] save = ["snapshot", "save", "--node", cluster.Leader.Url, SnapshotPath];

        (await KvStoreCli.RunAsync(save)).AssertError(1, "set REDIS_PASSWORD");
        (await KvStoreCli.RunAsync(save, new() { ["REDIS_PASSWORD"] = "guess" }, TestRun.Token))
            .AssertError(1, "PASSWORD is wrong");
        (await KvStoreCli.RunAsync(save, new() { ["REDIS_PASSWORD"] = "pä:ss" }, TestRun.Token)).AssertSuccess();
    }

    [Fact]
    public async Task Saving_needs_the_cluster_secret_and_a_truncated_snapshot_is_not_restored()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1, Secret = "test cluster secret" });
        string[] save = ["snapshot", "save", "--node", cluster.Leader.Url, SnapshotPath];

        (await KvStoreCli.RunAsync(save)).AssertError(1, "Set CLUSTER_SECRET");
        AssertNothingWasCreated();
        (await KvStoreCli.RunAsync(save, new() { ["CLUSTER_SECRET"] = "test cluster secret" }, TestRun.Token))
            .AssertSuccess();

        await File.WriteAllBytesAsync(
            SnapshotPath, (await File.ReadAllBytesAsync(SnapshotPath, TestRun.Token))[..^1], TestRun.Token);
        (await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", DataDirectory)).AssertExitCode(1);
        Assert.False(Directory.Exists(DataDirectory));
    }

    [Fact]
    public async Task A_file_of_a_development_build_is_refused_with_a_way_out()
    {
        await File.WriteAllBytesAsync(SnapshotPath, Convert.FromHexString(
            "21000000881B26EF5A9B906C08021A0E0A046369747910021A044F736C6F200132020101389687F7A0AB344005"),
            TestRun.Token);

        var result = await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", DataDirectory);

        result.AssertError(1, "upgrade.md#older-builds");
        Assert.False(Directory.Exists(DataDirectory));
    }

    [Fact]
    public async Task A_file_has_the_unapplied_writes_in_several_parts_and_is_a_backup_once_extracted()
    {
        var large = CreateRandomBytes(3 * BackupFile.PartBytes);
        await SaveStoreAsync(large);
        var extracted = Directory.CreateDirectory(Path.Combine(_folder.Path, "extracted")).FullName;
        var restored = Path.Combine(_folder.Path, "restored");

        await TarFile.ExtractToDirectoryAsync(
            SnapshotPath, extracted, overwriteFiles: false, cancellationToken: TestRun.Token);
        (await KvStoreCli.RunAsync(
            ["backup", "restore", "--data", restored], new() { ["BACKUP_URL"] = extracted }, TestRun.Token))
            .AssertSuccess();

        using var store = NodeStore.Open(restored, nodeId: null);
        Assert.True(large.AsSpan().SequenceEqual(store.State.Visible.Read("k"u8).Value!.Value.Span));
    }

    [Theory]
    [InlineData(130)] // The size in the first member's header.
    [InlineData(600)] // The content of that member.
    public async Task A_file_with_a_flipped_bit_is_not_restored(int offset)
    {
        await SaveStoreAsync(CreateRandomBytes(1_000));
        var bytes = await File.ReadAllBytesAsync(SnapshotPath, TestRun.Token);
        bytes[offset] ^= 1;
        await File.WriteAllBytesAsync(SnapshotPath, bytes, TestRun.Token);
        var restored = Path.Combine(_folder.Path, "restored");

        var result = await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", restored);

        result.AssertError(1, offset < TarBlockBytes ? "truncated or corrupt" : "does not match its SHA-256");
        Assert.False(Directory.Exists(restored));
    }

    [Fact]
    public async Task A_file_that_is_cut_at_any_block_is_refused()
    {
        await SaveStoreAsync(CreateRandomBytes(1_000));
        var intact = await File.ReadAllBytesAsync(SnapshotPath, TestRun.Token);

        // The last two blocks only mark the end.
        for (var length = 0; length < intact.Length - (2 * TarBlockBytes); length += TarBlockBytes)
        {
            await File.WriteAllBytesAsync(SnapshotPath, intact[..length], TestRun.Token);
            Assert.Throws<BackupException>(() => BackupFile.Open(SnapshotPath));
        }
    }

    [Fact]
    public async Task A_file_with_a_damaged_header_is_refused_unless_the_field_is_unused()
    {
        await SaveStoreAsync(CreateRandomBytes(1_000));
        var intact = await File.ReadAllBytesAsync(SnapshotPath, TestRun.Token);

        for (var offset = 0; offset < TarBlockBytes; offset++)
        {
            byte[] damaged = [.. intact[..offset], 0x80, .. intact[(offset + 1)..]];
            await File.WriteAllBytesAsync(SnapshotPath, damaged, TestRun.Token);
            var exception = Record.Exception(() => BackupFile.Open(SnapshotPath).Dispose());
            Assert.True(exception is null or BackupException, $"Offset {offset}: {exception}");
        }
    }

    [Fact]
    public async Task A_file_whose_objects_have_foreign_names_is_refused()
    {
        var suffix = $"-00000000-{new string('0', 64)}";
        await using (var archive = new TarWriter(File.Create(SnapshotPath)))
        {
            foreach (var stem in (string[])["part-000000", "manifest-1"])
            {
                var name = $"../snapshots/0000000000000001-1-1/{stem}{suffix}";
                await archive.WriteEntryAsync(new UstarTarEntry(TarEntryType.RegularFile, name), TestRun.Token);
            }
        }

        Assert.Throws<BackupException>(() => BackupFile.Open(SnapshotPath));
    }

    [Fact]
    public async Task A_corrupt_download_is_not_saved()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        await using var server = builder.Build();
        var url = $"http://127.0.0.1:{FreePort.Next()}";
        server.Urls.Add(url);
        server.MapGet("/replication", () => new { Id = "leader", Role = "leader", Members = Array.Empty<int>() });
        server.MapGet("/admin/snapshot", () => "<html>This is not a snapshot.</html>");
        await server.StartAsync(TestRun.Token);

        (await KvStoreCli.RunAsync("snapshot", "save", "--node", url, SnapshotPath)).AssertExitCode(1);

        AssertNothingWasCreated();
    }

    [Fact]
    public async Task Ctrl_C_during_a_save_leaves_no_file()
    {
        using var server = new SilentServer();
        using var interrupt = new CancellationTokenSource();
        string[] command = ["snapshot", "save", "--node", server.Address, SnapshotPath];
        var save = KvStoreCli.RunAsync(command, [], interrupt.Token);
        await server.WaitForConnectionAsync();

        await interrupt.CancelAsync();

        (await save).AssertError(130, "Interrupted");
        AssertNothingWasCreated();
    }

    [Fact]
    public async Task Saving_does_not_overwrite_a_file()
    {
        await File.WriteAllTextAsync(SnapshotPath, "an older backup", TestRun.Token);

        (await KvStoreCli.RunAsync("snapshot", "save", "--data", DataDirectory, SnapshotPath))
            .AssertError(1, "already exists");

        Assert.Equal("an older backup", await File.ReadAllTextAsync(SnapshotPath, TestRun.Token));
    }

    [Fact]
    public async Task A_directory_without_a_database_is_not_saved_as_an_empty_snapshot()
    {
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", _folder.Path, SnapshotPath))
            .AssertError(1, "is not a data directory");

        AssertNothingWasCreated();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Restoring_a_corrupt_file_leaves_the_directory_as_it_was(bool directoryExists)
    {
        await File.WriteAllBytesAsync(SnapshotPath, new byte[100], TestRun.Token);
        if (directoryExists)
        {
            Directory.CreateDirectory(DataDirectory);
        }

        (await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", DataDirectory)).AssertExitCode(1);

        Assert.Equal(directoryExists, Directory.Exists(DataDirectory));
        Assert.False(Directory.Exists(Path.Combine(DataDirectory, "db")));
    }

    [Fact]
    public async Task Restoring_needs_an_existing_file_and_an_empty_directory()
    {
        string[] restore = ["snapshot", "restore", SnapshotPath, "--data", _folder.Path];
        (await KvStoreCli.RunAsync(restore)).AssertError(1, "does not exist");

        await File.WriteAllBytesAsync(SnapshotPath, new byte[100], TestRun.Token);
        (await KvStoreCli.RunAsync(restore)).AssertError(1, "is not empty");
        Assert.True(File.Exists(SnapshotPath));
    }

    [Fact]
    public async Task What_a_file_system_keeps_on_a_new_volume_neither_prevents_a_restore_nor_is_deleted()
    {
        await SaveStoreAsync([1]);
        var volume = Path.Combine(_folder.Path, "volume");
        string[] own = [Path.Combine(volume, ".snapshot"), Path.Combine(volume, "lost+found")];
        Array.ForEach(own, path => Directory.CreateDirectory(path));
        var invalid = Path.Combine(_folder.Path, "invalid.snap");
        await File.WriteAllBytesAsync(invalid, new byte[100], TestRun.Token);

        (await KvStoreCli.RunAsync("snapshot", "restore", invalid, "--data", volume)).AssertError(1, "not a snapshot");
        Assert.Equal(own, Directory.GetFileSystemEntries(volume).Order(StringComparer.Ordinal));
        (await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", volume)).AssertSuccess();
    }

    [Fact]
    public async Task A_compressed_snapshot_is_restored()
    {
        await SaveStoreAsync([1]);
        var path = $"{SnapshotPath}.gz";
        await using (var compressor = new GZipStream(File.Create(path), CompressionMode.Compress))
        {
            await compressor.WriteAsync(await File.ReadAllBytesAsync(SnapshotPath, TestRun.Token), TestRun.Token);
        }

        var result = await KvStoreCli.RunAsync("snapshot", "restore", path, "--data", $"{DataDirectory}2", "--json");

        Assert.Equal(1, result.AssertSuccess().Json.GetInt64("index"));
    }

    private static byte[] CreateRandomBytes(int count)
    {
        var bytes = new byte[count];
        new Random(1).NextBytes(bytes);
        return bytes;
    }

    /// <returns>The version of the last write, which has the idempotency key <c>once</c>.</returns>
    private static async Task<long> WriteTestDataAsync(TestCluster cluster)
    {
        for (var i = 0; i < 20; i++)
        {
            (await cluster.Client.PutKeyAsync($"k{i % 10}", $"v{i}")).AssertJson(HttpStatusCode.OK);
        }

        (await cluster.Client.DeleteKeyAsync("k0")).AssertJson(HttpStatusCode.OK);
        var last = await cluster.Client.PutKeyAsync("last", "v", idempotencyKey: "once");
        await cluster.WaitForConvergenceAsync();
        return last.AssertJson(HttpStatusCode.OK).GetInt64("version");
    }

    // Saves a store whose only entry, which is not applied, sets the key "k".
    private async Task SaveStoreAsync(byte[] value)
    {
        using (var store = NodeStore.Open(DataDirectory, nodeId: null))
        {
            var entry = Entry.FromRow(new StateRow("k"u8.ToArray(), Index: 1, value));
            entry.SetPosition(term: 1, index: 1);
            store.State.Add(entry.WithReplaced(store));
            store.Log.Append(new LogSlice(1, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
            store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        }

        (await KvStoreCli.RunAsync("snapshot", "save", "--data", DataDirectory, SnapshotPath)).AssertSuccess();
    }

    private async Task AssertRestoresTestDataAsync(long version)
    {
        var restored = new TestCluster { Size = 2 };
        var directory = restored.GetDataDirectory("leader");
        var result = await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", directory, "--json");
        Assert.Equal(directory, result.AssertSuccess().Json.GetString("data_directory"));
        Assert.True(result.Json.GetInt64("index") >= version);

        await using var cluster = await TestCluster.StartAsync(restored);
        await cluster.WaitForConvergenceAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal("v19", (await node.Client.GetKeyAsync("k9")).AssertJson(HttpStatusCode.OK).GetString("value"));
            (await node.Client.GetKeyAsync("k0")).AssertProblem(HttpStatusCode.NotFound);
        }

        // Idempotency keys survive the restore, and new versions continue after the old ones.
        var repeated = await cluster.Client.PutKeyAsync("last", "v", idempotencyKey: "once");
        Assert.Equal(version, repeated.AssertJson(HttpStatusCode.OK).GetInt64("version"));
        var next = await cluster.Client.PutKeyAsync("new", "v");
        Assert.True(next.AssertJson(HttpStatusCode.OK).GetInt64("version") > version);
    }

    private void AssertNothingWasCreated() => Assert.Empty(Directory.GetFileSystemEntries(_folder.Path));
}
