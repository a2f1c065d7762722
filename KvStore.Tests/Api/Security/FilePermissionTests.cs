using System.Runtime.Versioning;
using KvStore.Backup;
using KvStore.Storage;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Api;

/// <summary>Data and backups hold every value and the password hashes, so only their owner may read them.</summary>
[UnsupportedOSPlatform("windows")]
public sealed class FilePermissionTests : IDisposable
{
    private const UnixFileMode Owner = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
    private const UnixFileMode Public = Owner | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    /// <summary>Asserts that a directory has contents, and that nobody but the owner has access to them.</summary>
    internal static void AssertContentsArePrivate(string directory)
    {
        var entries = new DirectoryInfo(directory).GetFileSystemInfos("*", SearchOption.AllDirectories);
        Assert.NotEmpty(entries);
        Assert.Empty(entries.Where(entry => entry.Exists && (entry.UnixFileMode & ~Owner) != 0).Select(e => e.Name));
    }

    [UnixFact("file modes")]
    public async Task The_files_of_an_earlier_release_and_a_snapshot_of_them_become_private()
    {
        var data = Path.Combine(_folder.Path, "data");
        NodeStore.Open(data, "leader").Dispose();
        string[] folders = [Path.Combine(data, "db"), Path.Combine(data, "damaged"), Path.Combine(data, "cut")];
        string[] paths = [.. folders, .. folders.Select(folder => Path.Combine(folder, "old"))];
        Array.ForEach(folders, folder => File.WriteAllText($"{Directory.CreateDirectory(folder)}/old", ""));
        Array.ForEach(paths, path => File.SetUnixFileMode(path, Public));

        var snapshot = Path.Combine(_folder.Path, "backup.snapshot");
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", data, snapshot)).AssertSuccess();

        Assert.All(paths, path => Assert.Equal(Owner, File.GetUnixFileMode(path)));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(snapshot));
    }

    [UnixFact("file modes")]
    public async Task A_backup_and_the_existing_folder_of_its_cluster_are_private()
    {
        Directory.CreateDirectory(Path.Combine(_folder.Path, "cluster")).UnixFileMode = Public;
        using var target = new DirectoryTarget(_folder.Path);

        await target.PutAsync("cluster/log/segment", new byte[1], CancellationToken.None);

        AssertContentsArePrivate(_folder.Path);
    }
}
