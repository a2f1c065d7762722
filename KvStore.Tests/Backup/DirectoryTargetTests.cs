using KvStore.Backup;

namespace KvStore.Tests.Backup;

/// <summary>The contract of a target, and what only a directory can get wrong.</summary>
public sealed class DirectoryTargetTests : BackupTargetContract
{
    private readonly TemporaryFolder _folder = new();

    // A directory has no pages, and each put costs two fsyncs.
    protected override int ManyObjects => 12;

    private string TemporaryDirectory => Path.Combine(Target.Location, DirectoryTarget.TemporaryDirectoryName);

    public override void Dispose()
    {
        base.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Files_that_a_crash_left_unfinished_are_never_listed_and_are_deleted_when_old()
    {
        await PutAsync("first");
        var abandoned = Path.Combine(TemporaryDirectory, "abandoned");
        var inProgress = Path.Combine(TemporaryDirectory, "in-progress");
        await File.WriteAllTextAsync(abandoned, "half", TestRun.Token);
        await File.WriteAllTextAsync(inProgress, "half", TestRun.Token);
        File.SetLastWriteTimeUtc(abandoned, DateTime.UtcNow.AddDays(-2));

        await PutAsync("second");

        Assert.Equal(["first", "second"], await ListAsync(""));
        Assert.Equal([inProgress], Directory.GetFiles(TemporaryDirectory));
    }

    [Fact]
    public async Task An_object_can_be_read_while_it_is_being_renamed()
    {
        await PutAsync("first");

        // On Windows, this handle has the right to delete the file, as that of a rename does.
        using var renaming = File.OpenHandle(
            Path.Combine(Target.Location, "first"), options: FileOptions.DeleteOnClose);

        Assert.NotNull(await Target.GetAsync("first", CancellationToken.None));
    }

    [Fact]
    public async Task Deleting_the_last_object_of_a_subdirectory_removes_the_subdirectory()
    {
        await PutAsync("a/b/c");

        await Target.DeleteAsync("a/b/c", TestRun.Token);

        Assert.Equal([TemporaryDirectory], Directory.GetFileSystemEntries(Target.Location));
    }

    [Fact]
    public async Task A_failed_put_names_the_directory_and_leaves_no_file()
    {
        await PutAsync("file");

        var error = await Assert.ThrowsAsync<BackupTargetException>(() => PutAsync("file/object"));

        Assert.StartsWith($"Cannot write file/object in {Target.Location}: ", error.Message, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(TemporaryDirectory));
    }

    private protected override IBackupTarget CreateTarget(string name) =>
        BackupTarget.Create(Path.Combine(_folder.Path, name), _ => null);
}
