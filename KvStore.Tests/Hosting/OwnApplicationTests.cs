using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace KvStore.Tests.Hosting;

/// <summary>Tests what an application gets from a sharded cluster whose password has reserved characters.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Orchestrator)]
[Collection(nameof(OwnApplicationTests))]
public sealed class OwnApplicationTests(OwnApplicationTests.Application shop)
    : IClassFixture<OwnApplicationTests.Application>
{
    private const string Password = "p@ss/word#1";

    [Fact]
    public async Task A_test_touches_neither_the_data_nor_the_backups_nor_the_port_of_the_developer()
    {
        var backup = await shop.App.ResourceCommands.ExecuteCommandAsync("kvstore", "backup", TestRun.Token);

        Assert.True(backup.Success, backup.Message);
        Assert.Empty(Directory.GetFileSystemEntries(shop.Folder.Path));
        Assert.NotEqual(shop.HostPort, shop.App.GetEndpoint("primary", "redis").Port);
    }

    [Theory]
    [InlineData("kvstore")]
    [InlineData("cache")]
    public async Task The_health_check_of_AddRedisClient_passes(string name)
    {
        var builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.Configuration[$"ConnectionStrings:{name}"] = shop.Variables[$"ConnectionStrings__{name}"];
        builder.AddRedisClient(name);
        using var host = builder.Build();

        var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(TestRun.Token);

        Assert.Null(Assert.Single(report.Entries).Value.Exception);
        Assert.Equal(HealthStatus.Healthy, report.Status);
    }

    [Fact]
    public async Task Flushing_each_primary_of_the_connection_string_empties_all_shards()
    {
        await using var redis = await ConnectionMultiplexer.ConnectAsync(shop.Variables["ConnectionStrings__kvstore"]);
        var database = redis.GetDatabase();
        await Task.WhenAll(database.StringSetAsync("a", 1), database.StringSetAsync("b", 1));

        var primaries = redis.GetServers().Where(server => !server.IsReplica);
        await Task.WhenAll(primaries.Select(server => server.FlushAllDatabasesAsync()));

        Assert.False(await database.KeyExistsAsync("a") || await database.KeyExistsAsync("b"));
    }

    [Theory]
    [InlineData("kvstore")]
    [InlineData("cache")]
    public async Task Every_shard_answers_reads_that_demand_a_replica(string name)
    {
        await using var redis = await ConnectionMultiplexer.ConnectAsync(shop.Variables[$"ConnectionStrings__{name}"]);
        var database = redis.GetDatabase();

        await Task.WhenAll(database.StringSetAsync("a", name), database.StringSetAsync("b", name));

        Assert.Equal(name, (string?)await database.StringGetAsync("a", CommandFlags.DemandReplica));
        Assert.Equal(name, (string?)await database.StringGetAsync("b", CommandFlags.DemandReplica));
        Assert.Equal(2, redis.GetServers().Count(server => server.IsReplica));
    }

    [Fact]
    public void A_client_waits_longer_than_the_primary_endpoint_waits_for_a_leader_and_its_quorum()
    {
        var options = ConfigurationOptions.Parse(shop.Variables["ConnectionStrings__cache"]);

        Assert.All([options.SyncTimeout, options.AsyncTimeout, options.ConnectTimeout], ms => Assert.True(ms > 15_000));
    }

    [Theory]
    [InlineData("KVSTORE_URI")]
    [InlineData("KVSTORE_HTTPURI")]
    [InlineData("CACHE_URI")]
    [InlineData("CACHE_READERURI")]
    public void A_URI_encodes_the_password(string name) =>
        Assert.Contains($":{Uri.EscapeDataString(Password)}@", shop.Variables[name], StringComparison.Ordinal);

    [Theory]
    [InlineData("Clustering", "Redis")]
    [InlineData("GrainStorage__carts", "Redis")]
    [InlineData("Reminders", "Memory")]
    public void Orleans_uses_its_providers_for_Redis(string section, string expected) =>
        Assert.Equal(expected, shop.Variables[$"Orleans__{section}__ProviderType"]);

    [Fact]
    public async Task The_ready_message_says_where_the_password_is_and_how_to_connect_and_get_the_status()
    {
        var message = await shop.Log.WaitForAsync("KvStore is ready");

        Assert.DoesNotContain(Password, message, StringComparison.Ordinal);
        Assert.Contains("redis-password", GetLine("Password"), StringComparison.Ordinal);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(GetLine("Redis in .NET"));
        Assert.True(await redis.GetDatabase().StringSetAsync("a", 1));
        var status = await KvStoreCli.RunAsync(GetLine("Status").Split(' ')[1..]);
        Assert.True(status.Output.Contains("shard2", StringComparison.Ordinal), status.Output + status.Error);

        string GetLine(string label) =>
            message.Split($"  {label}  ")[1].Split('\n')[0].Trim().Replace("PASSWORD", Password);
    }

    [CollectionDefinition(nameof(OwnApplicationTests), DisableParallelization = true)]
    public sealed class RunAlone;

    public sealed class Application : IAsyncLifetime
    {
        public DistributedApplication App { get; private set; } = null!;

        public int HostPort { get; } = FreePort.Next();

        /// <summary>The environment of a program that references the cluster and a database.</summary>
        public Dictionary<string, string> Variables { get; private set; } = [];

        internal TemporaryFolder Folder { get; } = new();

        internal ClusterLog Log { get; } = new();

        public async ValueTask InitializeAsync()
        {
            var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
            [
                "--Shards=2",
                "--Followers=0",
                $"--Data:Path={Path.Combine(Folder.Path, "data")}",
                $"--Parameters:backup-url={Path.Combine(Folder.Path, "backups")}",
                $"--Parameters:cluster-secret={AppHostCluster.ClusterSecret}",
                $"--Parameters:redis-password={Password}",
            ]);
            builder.Services.AddLogging(logging => logging.ClearProviders().AddProvider(Log));
            var kvstore = builder.CreateResourceBuilder<KvStoreResource>("kvstore").WithHostPort(HostPort);
            builder.CreateResourceBuilder(kvstore.Resource.Shards[1].Nodes[0]).WithEnvironment("DATA_DIR", Folder.Path);
            var orleans = builder.AddOrleans("orleans")
                .WithClustering(kvstore)
                .WithGrainStorage("carts", kvstore.AddDatabase("cache"))
                .WithMemoryReminders();
            var silo = builder.AddExecutable("silo", "dotnet", ".").WithReference(orleans).WithExplicitStart().Resource;
            App = await builder.BuildAsync();
            await App.StartAsync().WaitAsync(Eventually.Deadline);
            await App.ResourceNotifications.WaitForResourceHealthyAsync("kvstore").WaitAsync(Eventually.Deadline);
            var configuration = await ExecutionConfigurationBuilder.Create(silo)
                .WithEnvironmentVariablesConfig()
                .BuildAsync(builder.ExecutionContext)
                .WaitAsync(Eventually.Deadline);
            Variables = configuration.EnvironmentVariables.ToDictionary();
        }

        public async ValueTask DisposeAsync()
        {
            await (App?.DisposeAsync() ?? ValueTask.CompletedTask);
            Folder.Dispose();
        }
    }
}
