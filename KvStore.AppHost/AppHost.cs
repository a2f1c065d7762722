// Runs a six-node cluster, in which each node is a process with its own data directory. The leader replicates every
// write to the five followers, and responds once it and `write-quorum` followers have persisted the write. The node
// named `leader` is the preferred leader, and `primary` is a proxy that relays clients to whichever node leads.
// Its second Redis port, the reader endpoint, spreads clients over the followers.
//
// To override a setting:
//   dotnet run --project KvStore.AppHost -- --Parameters:write-quorum=2 --Parameters:max-delay-ms=50
// To run a single node, or any other number, with the same data:
//   dotnet run --project KvStore.AppHost -- --Followers=0
// To run three shards of three nodes, with data of their own:
//   dotnet run --project KvStore.AppHost -- --Shards=3 --Followers=2
// To set breakpoints in the nodes, start the launch profile `debug` in an IDE.
// To generate the Docker Compose file:
//   dotnet run --project KvStore.AppHost -- --operation publish --step publish --output-path OUT

using Microsoft.Extensions.Configuration;

ErrorReporting.Register();

// appsettings.json hides the resources' output. The debug profile shows that of its build.
var builder = DistributedApplication.CreateBuilder(
    new DistributedApplicationOptions { Args = args, EnableResourceLogging = true });

// A project added here with .WithReference(kvstore) can get a Redis client with builder.AddRedisClient("kvstore").
var redisPassword = builder.AddSetting("redis-password", "", isSecret: true);
var allowedHosts = builder.AddSetting("allowed-hosts", "");
var clientMemory = builder.AddSetting("client-memory-mb", "");
var traceKeys = builder.AddSetting("trace-keys", "true");
var kvstore = builder.AddKvStore("kvstore", redisPassword, prefix: "")
    .WithFollowers(builder.Configuration.GetValue("Followers", 5))
    .WithReadReplicas(builder.Configuration.GetValue("ReadReplicas", 0))
    .WithEnvironment("WRITE_QUORUM", builder.AddSetting("write-quorum", ""))
    .WithEnvironment("MIN_DELAY_MS", builder.AddSetting("min-delay-ms", 0))
    .WithEnvironment("MAX_DELAY_MS", builder.AddSetting("max-delay-ms", 1000))
    .WithEnvironment("WRITE_TIMEOUT_MS", builder.AddSetting("write-timeout-ms", 5000))
    .WithEnvironment("FOLLOWER_READS", builder.AddSetting("follower-reads", "stale"))
    .WithEnvironment("ALLOW_FLUSH", builder.AddSetting("allow-flush", "true"))
    .WithEnvironment("PROTECTED_MODE", builder.AddSetting("protected-mode", ""))
    .WithEnvironment("ALLOWED_HOSTS", allowedHosts)
    .WithEnvironment("CLIENT_MEMORY_MB", clientMemory)
    .WithEnvironment("TRACE_KEYS", traceKeys)
    .WithBackup(builder.AddSetting("backup-url", ""))
    .WithoutHttpsCertificate(); // The examples in docs/ use plaintext connections, which work on every machine.
var shardCount = builder.Configuration.GetValue("Shards", 1);
if (shardCount != 1)
{
    kvstore.WithShards(shardCount);
}

// Containers keep their data in volumes instead.
if (builder.ExecutionContext.IsRunMode)
{
    var defaultPath = shardCount == 1 ? "data" : "data/shards";
    kvstore.WithDataBindMount(builder.Configuration["Data:Path"] ?? defaultPath);
}

kvstore.WithFixedPorts(
    primaryPorts: (Http: 8090, Redis: 6390, Reader: 6391), nodePorts: (Http: 8000, Redis: 6380), pagePort: 8010);

if (builder.ExecutionContext.IsRunMode && builder.Configuration.GetValue<bool>("DebugNodes"))
{
    kvstore.RunAsProjects();
}

// Only the nodes inherit the cluster's variables. A callback keeps these out of the dashboard's graph.
foreach (var shard in kvstore.Resource.Shards)
{
    builder.CreateResourceBuilder(shard.Primary).WithEnvironment(context =>
    {
        context.EnvironmentVariables["ALLOWED_HOSTS"] = allowedHosts.Resource;
        context.EnvironmentVariables["CLIENT_MEMORY_MB"] = clientMemory.Resource;
        context.EnvironmentVariables["TRACE_KEYS"] = traceKeys.Resource;
    });
}

builder.CreateResourceBuilder(kvstore.Resource.Page)
    .WithEnvironment(context => context.EnvironmentVariables["ALLOWED_HOSTS"] = allowedHosts.Resource);

builder.RejectUnusedArguments(args, "Followers", "ReadReplicas", "Shards", "DebugNodes");
builder.AddComposePublisher(kvstore);
builder.Build().Run();
