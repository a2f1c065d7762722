using KvStore.Tests.Cli;

namespace KvStore.SystemTests.Backup;

/// <summary>Backups to Azurite from an application that has installed the hosting package.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class InstalledPackageTests(AzuriteServer server, ITestOutputHelper output) : IClassFixture<AzuriteServer>
{
    [Fact]
    public async Task A_new_AppHost_is_restored_to_a_point_in_an_outage_of_Azurite()
    {
        await using var appHost = new InstalledAppHost(output);
        await appHost.BuildAsync();
        using (var client = await appHost.StartAsync(server.ConnectionString))
        {
            Assert.Equal(":1", await client.ExecuteAsync("RPUSH orders before"));
            await Eventually.IsTrueAsync("a backup", async () => (await RunBackupAsync("verify")).ExitCode == 0);

            await server.StopAsync();
            client.RenewDeadline();
            Assert.Equal(":2", await client.ExecuteAsync("RPUSH orders during"));

            // The mistake must have a later time than the last write that is to be restored.
            Assert.Equal("+OK", await client.ExecuteAsync("SET timer v PX 100"));
            await Eventually.IsTrueAsync("time to pass", async () => await client.ExecuteAsync("EXISTS timer") == ":0");
            Assert.Equal("+OK", await client.ExecuteAsync("FLUSHALL"));
            await server.StartAsync();
        }

        var flushes = await Eventually.WaitForAsync(
            () => RunBackupAsync("log", "--flushes", "--json"),
            result => result.ExitCode == 0 && result.Json.GetArray("writes").Count > 0,
            result => $"{result}",
            "the FLUSHALL to be archived");
        var time = flushes.Json.GetArray("writes").Single().GetProperty("time").GetDateTimeOffset().AddMilliseconds(-1);
        await appHost.StopAsync();
        Directory.Move(appHost.DataDirectory, $"{appHost.DataDirectory}.old"); // The nodes may still be closing.
        var leaderDirectory = Path.Combine(appHost.DataDirectory, "leader");
        (await RunBackupAsync("restore", "--time", $"{time:O}", "--data", leaderDirectory)).AssertSuccess();

        using var restored = await appHost.StartAsync(server.ConnectionString);
        Assert.Equal("*2 $6 before $6 during", await restored.ExecuteAsync("LRANGE orders 0 -1"));
        Assert.Empty(appHost.Log.Find(server.Secret)); // This is the AppHost's own output, without the nodes'.
    }

    private Task<CliResult> RunBackupAsync(params string[] arguments) =>
        PublishedTool.RunAsync(server.Variables, ["backup", .. arguments, "--url", "azblob://backups/kvstore"]);
}
