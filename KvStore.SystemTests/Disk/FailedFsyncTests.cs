namespace KvStore.SystemTests.Disk;

/// <summary>The <c>kvstore</c> tool under <c>strace</c>, which fails the fsync of its file or of the folder.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class FailedFsyncTests
{
    [Theory]
    [InlineData("export", "output.part")]
    [InlineData("export", "")]
    [InlineData("snapshot save", "output.part")]
    [InlineData("snapshot save", "")]
    public async Task A_failed_fsync_fails_the_command_and_leaves_no_file(string command, string failingName)
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET city Soroca"));
        using var folder = new TemporaryFolder();
        string[] arguments =
        [
            "--follow-forks", "--output=/dev/null", "--trace=fsync", "--inject=fsync:error=ENOSPC",
            $"--trace-path={Path.Combine(folder.Path, failingName)}",
            "dotnet", Path.Combine(AppContext.BaseDirectory, "KvStore.Cli.dll"), .. command.Split(' '),
            Path.Combine(folder.Path, "output"), "--node", cluster.Leader.Url, "--timeout", "60",
        ];

        var result = await ChildProcess.RunAsync(
            Prerequisites.FindProgram("strace"), arguments, TimeSpan.FromMinutes(3));

        Assert.Equal(1, result.ExitCode);
        Assert.Contains("No space left on device", result.Error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(folder.Path));
    }
}
