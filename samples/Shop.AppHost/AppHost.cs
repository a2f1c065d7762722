var builder = DistributedApplication.CreateBuilder(args);

var kvstore = builder.AddKvStore("kvstore");

// Sessions and cached values are evicted when they outgrow 64 MiB. The visitor count, in database 0, never is.
var cache = kvstore.AddDatabase("cache").WithEviction(maxMegabytes: 64);

builder.AddDotnetProject("shop", "../Shop")
    .WithExternalHttpEndpoints()
    .WithReference(kvstore)
    .WithReference(cache)
    .WaitFor(cache);

builder.Build().Run();
