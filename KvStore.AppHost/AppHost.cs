// The cluster: six equal nodes, each a process with a disk of its own. One leads: it takes every write and ships it to
// the other five, and answers once it and `write-quorum` followers have it on disk. The node named `leader` leads
// whenever it is there.
//
//   dotnet run --project KvStore.AppHost -- --Parameters:write-quorum=2 --Parameters:max-delay-ms=50
//   dotnet run --project KvStore.AppHost -- --operation publish --step publish --output-path OUT (for Docker Compose)

var builder = DistributedApplication.CreateBuilder(
    new DistributedApplicationOptions { Args = args, EnableResourceLogging = true });

// A project that is added here with .WithReference(kvstore) has a Redis client by builder.AddRedisClient("kvstore").
var kvstore = builder.AddKvStore(
    "kvstore", password: builder.AddSetting("redis-password", "", isSecret: true), prefix: "")
    .WithEnvironment("WRITE_QUORUM", builder.AddSetting("write-quorum", 3))
    .WithEnvironment("MIN_DELAY_MS", builder.AddSetting("min-delay-ms", 0))
    .WithEnvironment("MAX_DELAY_MS", builder.AddSetting("max-delay-ms", 1000))
    .WithEnvironment("WRITE_TIMEOUT_MS", builder.AddSetting("write-timeout-ms", 5000))
    .WithEnvironment("ALLOW_FLUSH", builder.AddSetting("allow-flush", "false"))
    .WithDataVolume(builder.Configuration["Data:Path"] ?? "data")
    .WithoutHttpsCertificate() // The pages in docs/ use plain connections, which every computer has.
    .WithFixedPorts(node: 8000, redis: 6380, page: 8010);

builder.AddComposeFile(kvstore);
builder.Build().Run();
