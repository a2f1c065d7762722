using KvStore.Client;

namespace KvStore.Tests.Client;

public sealed class ClusterSecretFileTests : IDisposable
{
    private const int Callers = 16;
    private const int Rounds = 50;

    private readonly TemporaryFolder _directory = new();

    [Fact]
    public async Task Concurrent_callers_get_the_same_secret_and_leave_no_temporary_files()
    {
        for (var round = 0; round < Rounds; round++)
        {
            var path = Path.Combine(_directory.Path, $"secret-{round}");
            using var barrier = new Barrier(Callers);
            var secrets = await Task.WhenAll(Enumerable.Range(0, Callers).Select(_ => Task.Factory.StartNew(
                () =>
                {
                    barrier.SignalAndWait();
                    return ClusterSecretFile.ReadOrCreate(path);
                },
                TaskCreationOptions.LongRunning)));

            Assert.Single(secrets.Distinct());
            Assert.Equal(secrets[0], ClusterSecretFile.ReadOrCreate(path));
        }

        Assert.Equal(Rounds, Directory.GetFiles(_directory.Path).Length);
    }

    [Fact]
    public void An_existing_secret_is_read_and_left_unchanged()
    {
        var path = Path.Combine(_directory.Path, "secret");
        File.WriteAllText(path, "written by hand\n");

        Assert.Equal("written by hand", ClusterSecretFile.ReadOrCreate(path));
        Assert.Equal("written by hand\n", File.ReadAllText(path));
    }

    [Fact]
    public void The_secret_can_be_read_while_its_creator_is_still_renaming_it()
    {
        var path = Path.Combine(_directory.Path, "secret");
        File.WriteAllText(path, "secret");

        // On Windows, this handle has the right to delete the file, as that of a rename does.
        using var renaming = File.OpenHandle(path, options: FileOptions.DeleteOnClose);

        Assert.Equal("secret", ClusterSecretFile.ReadOrCreate(path));
    }

    [Fact]
    public void An_empty_file_is_rejected()
    {
        var path = Path.Combine(_directory.Path, "secret");
        File.WriteAllText(path, " \n");

        Assert.Throws<InvalidDataException>(() => ClusterSecretFile.ReadOrCreate(path));
    }

    [Fact]
    public void A_generated_secret_is_accessible_only_to_its_owner()
    {
        var path = Path.Combine(_directory.Path, "secret");

        Assert.Equal(64, ClusterSecretFile.ReadOrCreate(path).Length);
        if (!OperatingSystem.IsWindows())
        {
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(path));
        }
    }

    public void Dispose() => _directory.Dispose();
}
