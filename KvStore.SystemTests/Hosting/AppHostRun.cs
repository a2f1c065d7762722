using System.Text.Json;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Hosting;

/// <summary>One run of the repository's AppHost, on random ports, with data that outlives it.</summary>
internal sealed class AppHostRun(DistributedApplication app, ClusterLog log, ITestOutputHelper output)
    : IAsyncDisposable
{
    /// <summary>A client of the primary endpoint.</summary>
    public HttpClient Primary => field ??= CreateClient(app.GetEndpoint(Cluster.Primary, "http"));

    /// <summary>Starts the AppHost, and waits until an application that waits for the cluster would start.</summary>
    public static async Task<AppHostRun> StartAsync(string directory, int followers, ITestOutputHelper output)
    {
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
        [
            $"--Data:Path={Path.Combine(directory, "data")}",
            $"--Followers={followers}",
            $"--Parameters:backup-url={Path.Combine(directory, "backups")}",
            $"--Parameters:cluster-secret={Cluster.Secret}",
            "--Parameters:max-delay-ms=0",
        ]);
        var log = new ClusterLog();
        builder.Services.AddLogging(logging =>
            logging.AddProvider(log).AddFilter<ClusterLog>((_, level) => level >= LogLevel.Information));
        var app = await builder.BuildAsync();
        var run = new AppHostRun(app, log, output);
        try
        {
            await app.StartAsync().WaitAsync(Cluster.Deadline);
            await app.ResourceNotifications.WaitForResourceHealthyAsync("kvstore").WaitAsync(Cluster.Deadline);
            return run;
        }
        catch
        {
            await run.DisposeAsync();
            throw;
        }
    }

    /// <summary>Executes a dashboard command, and asserts that it succeeds.</summary>
    /// <param name="node">The value of the command's argument of that name, if it has one.</param>
    public async Task ExecuteAsync(string resource, string command, string? node = null)
    {
        InteractionInput[] inputs =
            node is null ? [] : [new() { Name = "node", InputType = InputType.Choice, Value = node }];
        var result = await app.ResourceCommands
            .ExecuteCommandAsync(resource, command, new InteractionInputCollection(inputs))
            .WaitAsync(Cluster.Deadline);
        Assert.True(result.Success, $"{command} {resource}: {result.Message}");
    }

    /// <summary>Waits until the dashboard shows something about a resource.</summary>
    public async Task<CustomResourceSnapshot> WaitForAsync(string resource, Func<CustomResourceSnapshot, bool> isShown)
    {
        var shown = await app.ResourceNotifications
            .WaitForResourceAsync(resource, update => isShown(update.Snapshot))
            .WaitAsync(Cluster.Deadline);
        return shown.Snapshot;
    }

    /// <summary>Waits until the cluster's row contains a text, such as "3 of 3 nodes up".</summary>
    public Task WaitForSummaryAsync(string text) => WaitForAsync(
        "kvstore",
        snapshot => snapshot.Properties.Any(property => $"{property.Value}".Contains(text, StringComparison.Ordinal)));

    /// <summary>Waits until the members are exactly these voters, and the write quorum has a value.</summary>
    public Task WaitForVotersAsync(int writeQuorum, params string[] ids) => Eventually.WaitForAsync(
        () => Eventually.SucceedsAsync(() => Primary.GetJsonAsync("/replication")),
        status => status.GetInt64("write_quorum") == writeQuorum
            && GetMembers(status).SequenceEqual(ids.Select(id => $"{id} voter").Order()),
        status => $"{status}",
        $"the voters {string.Join(", ", ids)} with W = {writeQuorum}");

    public async ValueTask DisposeAsync()
    {
        await app.DisposeAsync();
        foreach (var line in log.Since(0))
        {
            output.WriteLine(line);
        }
    }

    private static IEnumerable<string> GetMembers(JsonElement status) =>
        status.GetArray("members").Select(member => $"{member.GetString("id")} {member.GetString("role")}").Order();

    private static HttpClient CreateClient(Uri address) =>
        new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = address };
}
