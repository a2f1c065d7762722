using KvStore.Tests.Storage;

namespace KvStore.Tests.Deployment;

/// <summary>
/// The compose file that the AppHost publishes. <c>.ci/run</c> compares it with the one in the repository, and runs
/// that.
/// </summary>
public sealed class PublishTests
{
    [Fact]
    public async Task Settings_are_published_as_defaults_and_secrets_not_at_all()
    {
        using var folder = new TemporaryFolder();
        // The AppHost's own has the same end, such as Debug/net10.0.
        var output = new DirectoryInfo(AppContext.BaseDirectory);
        var appHost =
            Repository.GetPath("KvStore.AppHost", "bin", output.Parent!.Name, output.Name, "KvStore.AppHost.dll");

        (await ChildProcess.RunAsync(
            Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet",
            [
                appHost, "--operation", "publish", "--step", "publish", "--output-path", folder.Path,
                "--Parameters:write-quorum=2", "--Parameters:cluster-secret=a-secret-that-stays-here",
            ],
            TimeSpan.FromMinutes(2))).EnsureSuccess();

        var text = await File.ReadAllTextAsync(Path.Combine(folder.Path, "docker-compose.yaml"));
        Assert.Contains("WRITE_QUORUM: ${WRITE_QUORUM:-2}", text, StringComparison.Ordinal);
        Assert.DoesNotContain("a-secret-that-stays-here", text, StringComparison.Ordinal);
        Assert.All(text.Split("${").Skip(1), variable =>
            Assert.Contains(":-", variable.Split('}')[0], StringComparison.Ordinal));
    }
}
