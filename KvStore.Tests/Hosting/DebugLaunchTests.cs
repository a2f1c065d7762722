using Microsoft.Extensions.Configuration;

#pragma warning disable ASPIREEXTENSION001

namespace KvStore.Tests.Hosting;

[Trait(Needs.Trait, Needs.Orchestrator)]
public sealed class DebugLaunchTests
{
    [Theory]
    [InlineData("http", 0)]
    [InlineData("debug", 6)]
    public async Task An_IDE_launches_the_nodes_and_proxies_of_all_shards_in_the_debug_profile(
        string profile, int expected)
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
            [$"--DOTNET_LAUNCH_PROFILE={profile}", "--Shards=2", "--Followers=1"], TestRun.Token);

        // Without a list of its capabilities, an IDE can launch only ordinary projects.
        var ide = new ConfigurationBuilder().AddCommandLine(["DEBUG_SESSION_PORT=localhost:1"]).Build();

        Assert.Equal(expected, builder.Resources.Count(resource => resource.SupportsDebugging(ide, out _)));
    }
}
