namespace KvStore.Tests.Deployment;

/// <summary>Tests the Compose file that the AppHost generates.</summary>
[Trait(Needs.Trait, Needs.Orchestrator)]
public sealed class PublishTests
{
    // If this test fails, regenerate docker-compose.yml as CONTRIBUTING.md describes.
    [Fact]
    public async Task The_compose_file_in_the_repository_is_up_to_date()
    {
        var (published, overlay) = await PublishAsync();

        var committed = await File.ReadAllTextAsync(Repository.GetPath("docker-compose.yml"), TestRun.Token);
        Assert.Equal(published, committed);
        var committedOverlay = await File.ReadAllTextAsync(Repository.GetPath("docker-compose.tls.yml"), TestRun.Token);
        Assert.Equal(overlay, committedOverlay);
    }

    [Fact]
    public async Task Settings_are_published_as_variable_defaults_and_secrets_are_omitted()
    {
        const string Secret = "a-secret-that-must-not-be-published";

        var (published, _) = await PublishAsync("--Parameters:write-quorum=2", $"--Parameters:cluster-secret={Secret}");

        Assert.Contains("WRITE_QUORUM: ${WRITE_QUORUM:-2}", published, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, published, StringComparison.Ordinal);
        var variables = published.Split("${").Skip(1).Select(text => text.Split('}')[0]);
        Assert.All(variables, variable => Assert.Contains(":-", variable, StringComparison.Ordinal));
    }

    [Fact]
    public async Task Shards_name_each_other_with_and_without_TLS()
    {
        var (published, overlay) = await PublishAsync("--Shards=2", "--Followers=1");

        Assert.Contains("READER_ADDRESS: localhost:${SHARD2_PRIMARY_READER_PORT:-6491}", published);
        foreach (var (text, scheme) in new[] { (published, "http"), (overlay, "https") })
        {
            var variables = YamlDocuments.Parse(text).Single()["services"]!["shard2-follower1"]!["environment"]!;
            Assert.Contains($"={scheme}://shard2-leader:8080,", $"{variables["NODES"]}");
            Assert.EndsWith(
                $" {scheme}://primary:8090,shard2=localhost:${{SHARD2_PRIMARY_REDIS_PORT:-6490}} "
                + $"{scheme}://localhost:${{SHARD2_PRIMARY_PORT:-8190}} {scheme}://shard2-primary:8090",
                $"{variables["SHARDS"]}");
        }
    }

    [Fact]
    public async Task A_manifest_can_be_published_although_some_settings_are_empty()
    {
        using var output = new TemporaryFolder();

        (await RunAsync("publish-manifest", output.Path, "--KvStore:PublishManifest=true")).EnsureSuccess();

        Assert.Contains("write-quorum", File.ReadAllText(Path.Combine(output.Path, "aspire-manifest.json")));
    }

    [Theory]
    [InlineData("--Followers=9", "less than or equal to '8'")]
    [InlineData("--Parameters:redis-pasword=s3cret", "--Parameters:redis-password,")]
    [InlineData("--Followers=five", "'five' at 'Followers'")]
    [InlineData("--ReadReplicas=4", "can have 8 together")]
    [InlineData("--Followers=1", "already exists")]
    public async Task A_failure_has_the_exit_code_1_and_no_stack_trace(string argument, string message)
    {
        using var folder = new TemporaryFolder();
        var file = Path.Combine(folder.Path, "not-a-folder");
        File.WriteAllText(file, "");

        var result = await RunAsync("publish", file, argument);

        Assert.Equal(1, result.ExitCode);
        Assert.Contains(message, result.Error);
        result.AssertNoStackTrace();
    }

    private static async Task<(string File, string TlsOverlay)> PublishAsync(params string[] arguments)
    {
        using var output = new TemporaryFolder();
        (await RunAsync("publish", output.Path, arguments)).EnsureSuccess();
        return (
            await File.ReadAllTextAsync(Path.Combine(output.Path, "docker-compose.yaml")),
            await File.ReadAllTextAsync(Path.Combine(output.Path, "docker-compose.tls.yaml")));
    }

    private static Task<ProcessResult> RunAsync(string step, string outputPath, params string[] arguments)
    {
        // The AppHost is built with the same configuration and target framework as the tests, such as Debug/net11.0.
        var framework = new DirectoryInfo(AppContext.BaseDirectory);
        var project = Repository.GetPath("KvStore.AppHost");
        var appHost = Path.Combine(project, "bin", framework.Parent!.Name, framework.Name, "KvStore.AppHost.dll");
        return ChildProcess.RunAsync(
            Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet",
            [appHost, "--operation", "publish", "--step", step, "--output-path", outputPath, .. arguments],
            TimeSpan.FromMinutes(2),
            folder: project);
    }
}
