using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using KvStore.Tests.Deployment;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Hosting;

/// <summary>Tests what the package publishes for an application. <c>.ci/nightly guides</c> runs the result.</summary>
public sealed class ApplicationPublishTests : IDisposable
{
    private const string LinuxPrograms = "the programs for Linux containers";

    private static readonly string ShopProject = Repository.GetPath("samples/Shop/Shop.csproj");

    private readonly TemporaryFolder _output = new();

    private string ComposePath => Path.Combine(_output.Path, "docker-compose.yaml");

    private string EnvPath => Path.Combine(_output.Path, ".env");

    public void Dispose() => _output.Dispose();

    [LinuxFact(LinuxPrograms)]
    public async Task Clusters_and_shards_get_volumes_restart_policies_and_one_build()
    {
        var services = await PublishServicesAsync(builder =>
        {
            var cache = builder.AddKvStore("db").WithFollowers(1).WithShards(2).AddDatabase("cache");
            builder.AddKvStore("other").WithFollowers(0);
            builder.AddContainer("app", "app").WithReference(cache).WaitFor(cache);
        });

        Assert.All(services, service => Assert.Equal("unless-stopped", $"{service.Value!["restart"]}"));
        Assert.All(services, service => Assert.Null(service.Value!["ports"]));
        var build = Assert.Single(services, service => service.Value!["build"] is not null).Value!["build"]!;
        Assert.True(File.Exists(Path.Combine(_output.Path, $"{build["context"]}/Dockerfile")));
        Assert.Equal("/app/KvStore.Web.dll", $"{services["db-web"]!["entrypoint"]![1]}");
        Assert.Contains("db-shard2-follower1-data:/data", $"{services["db-shard2-follower1"]!["volumes"]}");
        Assert.Equal("service_healthy", $"{services["app"]!["depends_on"]!["db-shard2-primary"]!["condition"]}");
        Assert.Matches(
            @"^db-primary:6390,db-shard2-primary:6390,password=\$\{DB_PASSWORD:\?[^}]+},sync.*,defaultDatabase=1$",
            $"{services["app"]!["environment"]!["ConnectionStrings__cache"]}");
        Assert.Equal("db-shard2-primary:6391", $"{services["db-shard2-leader"]!["environment"]!["READER_ADDRESS"]}");
        Assert.Null(services["other-leader"]!["environment"]!["READER_ADDRESS"]);
    }

    [LinuxFact(LinuxPrograms)]
    public async Task The_reader_endpoint_is_in_the_connection_string_and_has_one_of_its_own()
    {
        var services = await PublishServicesAsync(builder =>
        {
            var cache = builder.AddKvStore("db").AddDatabase("cache");
            var reads = builder.AddConnectionString("reads", cache.Resource.ReaderConnectionStringExpression);
            builder.AddContainer("app", "app").WithReference(cache).WithReference(reads);
        });

        var variables = services["app"]!["environment"]!;
        Assert.Equal("6391", $"{services["db-primary"]!["environment"]!["READER_PORT"]}");
        Assert.StartsWith("db-primary:6390,db-primary:6391,password=", $"{variables["ConnectionStrings__cache"]}");
        Assert.Matches("^db-primary:6391,password=.*,defaultDatabase=1$", $"{variables["ConnectionStrings__reads"]}");
        Assert.EndsWith("@db-primary:6391/1", $"{variables["CACHE_READERURI"]}");
    }

    [LinuxFact(LinuxPrograms)]
    public async Task A_container_keeps_its_values_mounts_ports_and_dependencies()
    {
        var services = await PublishServicesAsync(builder =>
        {
            builder.AddKvStore("db");
            builder.AddExecutable("tool", "tool", ".").ExcludeFromManifest();
            builder.AddContainer("app", "app")
                .WithEnvironment("TEXT", "$5 {db.value}...\nend")
                .WithEnvironment("KEY", builder.AddParameter("api-key", secret: true))
                .WithArgs(builder.AddParameter("mode", "fast", publishValueAsDefault: true))
                .WithBindMount("/srv", "/files", isReadOnly: true)
                .WithHttpEndpoint(port: 81, targetPort: 80)
                .WithExternalHttpEndpoints()
                .WaitForCompletion(builder.AddContainer("migration", "migration"));
        });

        var app = services["app"]!;
        Assert.Equal("$$5 {db.value}...\nend", $"{app["environment"]!["TEXT"]}");
        Assert.StartsWith("${API_KEY:?", $"{app["environment"]!["KEY"]}");
        Assert.Equal("${MODE:-fast}", $"{app["command"]![0]}");
        Assert.Equal("/srv:/files:ro", $"{app["volumes"]![0]}");
        Assert.Equal("${BIND_ADDRESS:-127.0.0.1}:${APP_PORT:-81}:80", $"{app["ports"]![0]}");
        Assert.Equal("service_completed_successfully", $"{app["depends_on"]!["migration"]!["condition"]}");
        Assert.Equal("on-failure", $"{services["migration"]!["restart"]}");
        Assert.Null(services["tool"]);
    }

    [LinuxFact(LinuxPrograms)]
    public async Task A_project_is_announced_only_with_the_endpoint_that_its_container_serves()
    {
        var services = await PublishServicesAsync(builder =>
        {
            builder.AddKvStore("db");
            var api = builder.AddDotnetProject("api", ShopProject).PublishAsDockerFile();
            builder.AddContainer("app", "app").WithReference(api);
        });

        var variables = services["app"]!["environment"]!;
        Assert.Equal("http://api:8080", $"{variables["services__api__http__0"]}");
        Assert.DoesNotContain("https", $"{variables}");
        Assert.EndsWith("Shop/Dockerfile", $"{services["api"]!["build"]!["dockerfile"]}");
    }

    [LinuxTheory(LinuxPrograms)]
    [Trait(Speed.Trait, Speed.Medium)]
    [InlineData("Worker.csproj")]
    [InlineData("Worker.cs")]
    public async Task A_project_or_a_file_based_app_gets_an_image_that_starts_it(string entry)
    {
        using var source = new TemporaryFolder();
        var path = Path.Combine(source.Path, entry);
        File.WriteAllText(Path.Combine(source.Path, "Worker.cs"), "System.Console.WriteLine(args[0]);");
        if (entry != "Worker.cs")
        {
            var framework = new DirectoryInfo(AppContext.BaseDirectory).Name;
            File.WriteAllText(path, $"""
                <Project Sdk="Microsoft.NET.Sdk">
                  <PropertyGroup>
                    <OutputType>Exe</OutputType>
                    <TargetFramework>{framework}</TargetFramework>
                  </PropertyGroup>
                </Project>
                """);
        }

        var services = await PublishServicesAsync(builder =>
            builder.AddDotnetProject("worker", path).WithArgs("hello").WithReference(builder.AddKvStore("db")));

        var context = Path.Combine(_output.Path, $"{services["worker"]!["build"]}");
        var dockerfile = File.ReadAllText(Path.Combine(context, "Dockerfile"));
        Assert.Contains($"aspnet:{Environment.Version.ToString(2)}", dockerfile);
        Assert.Contains("""ENTRYPOINT ["dotnet", "Worker.dll"]""", dockerfile);
        var command = services["worker"]!["command"]!.AsArray().Select(argument => $"{argument}");
        var run = await ChildProcess.RunAsync(
            "dotnet", [Path.Combine(context, "app", "Worker.dll"), .. command], Eventually.Deadline);
        Assert.Equal("hello\n", run.EnsureSuccess().Output);
    }

    [LinuxFact(LinuxPrograms)]
    public async Task An_optional_parameter_can_be_left_out_of_the_env_file()
    {
        var services = await PublishServicesAsync(builder =>
        {
            var password = builder.AddParameter("password", secret: true).AsOptional();
            var db = builder.AddKvStore("db", password).WithBackup(builder.AddParameter("backup-url").AsOptional());
            builder.AddContainer("app", "app").WithReference(db);
        });

        Assert.Equal("${BACKUP_URL:-}", $"{services["db-leader"]!["environment"]!["BACKUP_URL"]}");
        Assert.Equal("${PASSWORD:-}", $"{services["db-leader"]!["environment"]!["REDIS_PASSWORD"]}");
        Assert.StartsWith("redis://:${PASSWORD_URI_ENCODED?", $"{services["app"]!["environment"]!["DB_URI"]}");
        Assert.Contains("PASSWORD_URI_ENCODED=''", File.ReadAllLines(EnvPath));
    }

    [LinuxFact(LinuxPrograms)]
    public async Task The_connection_string_for_backups_to_Azure_comes_from_the_env_file()
    {
        var services = await PublishServicesAsync(builder =>
            builder.AddKvStore("db").WithBackup(builder.AddConnectionString("blobs"), container: "backups"));

        var variables = services["db-follower1"]!["environment"]!;
        Assert.Equal("azblob://backups/db", $"{variables["BACKUP_URL"]}");
        Assert.StartsWith("${BLOBS:?", $"{variables["AZURE_STORAGE_CONNECTION_STRING"]}");
    }

    [LinuxFact(LinuxPrograms)]
    [SupportedOSPlatform("linux")]
    public async Task Secrets_are_private_and_change_only_when_the_operator_changes_them()
    {
        await PublishServicesAsync(Configure);
        var first = File.ReadAllText(EnvPath);
        await PublishServicesAsync(Configure);

        Assert.Equal(first, File.ReadAllText(EnvPath));
        Assert.Matches(@"DB_PASSWORD='\w{32}'", first);
        Assert.DoesNotContain("of-the-developer", first + File.ReadAllText(ComposePath));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(EnvPath));

        File.AppendAllText(EnvPath, "DB_PASSWORD='p@$s'");
        var services = await PublishServicesAsync(Configure);

        Assert.Contains("DB_PASSWORD_URI_ENCODED='p%40%24s'", File.ReadAllLines(EnvPath));
        Assert.StartsWith("redis://:${DB_PASSWORD_URI_ENCODED:?", $"{services["app"]!["environment"]!["DB_URI"]}");

        static void Configure(IDistributedApplicationBuilder builder)
        {
            builder.Configuration["Parameters:db-password"] = "of-the-developer";
            builder.AddContainer("app", "app").WithReference(builder.AddKvStore("db"));
        }
    }

    [LinuxFact(LinuxPrograms)]
    public async Task An_env_file_in_another_encoding_is_refused_and_kept()
    {
        var content = Encoding.Latin1.GetBytes("DB_PASSWORD='pässword'\n");
        File.WriteAllBytes(EnvPath, content);

        var (error, log) = await PublishAsync(builder => builder.AddKvStore("db"));

        Assert.Contains("is not UTF-8", $"{error} {log}");
        Assert.Equal(content, File.ReadAllBytes(EnvPath));
    }

    [Fact]
    public async Task Everything_that_cannot_be_expressed_is_reported_and_nothing_is_written()
    {
        var (error, log) = await PublishAsync(builder =>
        {
            builder.AddKvStore("db");
            builder.AddExecutable("tool", "tool", ".");
            builder.AddContainer("reset", "app").WithExplicitStart();
            builder.AddDotnetProject("flavored", ShopProject).WithBuildEnvironment("FLAVOR", "mint");
            builder.AddContainer("gpu", "app").WithContainerRuntimeArgs("--gpus=all");
            builder.AddContainer("first", "app").WithHttpEndpoint(targetPort: 80).WithExternalHttpEndpoints();
            builder.AddContainer("second", "app").WithHttpEndpoint(targetPort: 80).WithExternalHttpEndpoints();
            var local = builder.AddContainer("local", "app").WithHttpEndpoint(targetPort: 80).ExcludeFromManifest();
            builder.AddContainer("client", "app").WithReference(local.GetEndpoint("http"));
        });

        Assert.IsType<DistributedApplicationException>(error);
        Assert.All(
            ["'tool' has no image", "'gpu' has arguments", "'second' has the host port", "'client' refers to 'local'"],
            text => Assert.Contains(text, log));
        Assert.Contains("'reset' is started by hand", log);
        Assert.Contains("'flavored' has a build environment", log);
        Assert.Empty(Directory.GetFileSystemEntries(_output.Path));
    }

    [Theory]
    [InlineData("docker-compose.yaml")]
    [InlineData("compose.yml")]
    public async Task A_folder_with_a_Compose_file_that_was_written_by_hand_is_left_alone(string name)
    {
        var path = Path.Combine(_output.Path, name);
        File.WriteAllText(path, "services: {}");

        var (error, _) = await PublishAsync(builder => builder.AddKvStore("db"));

        Assert.IsType<DistributedApplicationException>(error);
        Assert.Equal("services: {}", File.ReadAllText(path));
        Assert.False(File.Exists(EnvPath));
    }

    [Fact]
    public async Task A_compute_environment_gets_a_warning_instead_of_a_Compose_file()
    {
        var (_, log) = await PublishAsync(builder =>
        {
            builder.AddKvStore("db");
            builder.AddResource(new CloudResource("cloud"));
        });

        Assert.Contains("needs a stable host name", log);
        Assert.False(File.Exists(ComposePath));
    }

    [Fact]
    public async Task A_manifest_is_refused_by_default_because_azd_would_deploy_it()
    {
        var (error, _) = await PublishAsync(builder => builder.AddKvStore("db"), step: "publish-manifest");

        Assert.Matches(@"Container Apps.*KvStore:PublishManifest=true.*\(AKS\)", error?.Message);
        Assert.Empty(Directory.GetFileSystemEntries(_output.Path));
    }

    // The tools that read a manifest take an image's name literally, so no container can refer to another's build.
    [Fact]
    public async Task The_manifest_comes_with_a_warning_and_refers_to_no_image_by_expression()
    {
        var (_, log) = await PublishAsync(
            builder => builder.AddKvStore("db").ApplicationBuilder.Configuration["KvStore:PublishManifest"] = "true",
            step: "publish-manifest");

        Assert.Contains("needs a stable host name", log);
        Assert.DoesNotContain("containerImage", File.ReadAllText(Path.Combine(_output.Path, "aspire-manifest.json")));
    }

    [LinuxFact(LinuxPrograms)]
    public async Task Paths_outside_the_folder_are_reported()
    {
        var (_, log) = await PublishAsync(builder => builder.AddKvStore("db").WithDataBindMount("/srv/db"));

        Assert.Contains("needs these paths: /srv/db", log);
    }

    [LinuxFact(LinuxPrograms)]
    public async Task Two_folders_are_two_deployments()
    {
        var names = new HashSet<string>();
        foreach (var folder in new[] { "staging/deploy", "production/deploy" })
        {
            await PublishAsync(builder => builder.AddKvStore("db"), folder: folder);
            var variables = File.ReadAllLines(Path.Combine(_output.Path, folder, ".env"));
            names.Add(variables.Single(line => line.StartsWith("COMPOSE_PROJECT_NAME", StringComparison.Ordinal)));
        }

        Assert.Equal(2, names.Count);
    }

    private async Task<JsonObject> PublishServicesAsync(Action<IDistributedApplicationBuilder> configure)
    {
        var (error, log) = await PublishAsync(configure);
        Assert.True(error is null && File.Exists(ComposePath), log);
        return YamlDocuments.Parse(File.ReadAllText(ComposePath)).Single()["services"]!.AsObject();
    }

    private async Task<(Exception? Error, string Log)> PublishAsync(
        Action<IDistributedApplicationBuilder> configure, string step = "publish", string folder = "")
    {
        // This loads the assembly whose metadata locates the nodes' binaries.
        _ = System.Reflection.Assembly.Load("KvStore.AppHost");
        var builder = DistributedApplication.CreateBuilder(
            ["--operation", "publish", "--step", step, "--output-path", Path.Combine(_output.Path, folder)]);
        using var log = new ClusterLog();
        builder.Services.AddLogging(logging => logging.ClearProviders().AddProvider(log));
        configure(builder);

        var error = await Record.ExceptionAsync(() => builder.Build().RunAsync().WaitAsync(Eventually.Deadline));
        return (error, string.Join('\n', log.Find("")));
    }

    private sealed class CloudResource(string name) : Resource(name), IComputeEnvironmentResource;
}
