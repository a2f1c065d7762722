using KvStore.Node.Telemetry;
using KvStore.Tests.Cli;
using KvStore.Tests.Web;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Telemetry;

/// <summary>Raises alarms on real nodes, and checks each place where an operator sees them.</summary>
public sealed class AlarmTests : IAsyncLifetime
{
    // No mechanism of a healthy cluster without backups touches this alarm.
    private const AlarmKind Kind = AlarmKind.DiskFull;

    private readonly TestCluster _cluster = new() { Size = 2 };

    private TestNode Follower => _cluster.Followers[0];

    private Alarms Alarms => Follower.Services.GetRequiredService<Alarms>();

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_node_reports_an_alarm_until_it_is_cleared()
    {
        Alarms.Set(Kind, "First.");
        var since = Assert.Single(Alarms.Active).Since;
        Alarms.Set(Kind, "Second.");

        var alarm = Assert.Single((await Follower.Client.GetJsonAsync("/replication")).GetArray("alarms"));
        Assert.Equal(("disk_full", "Second."), (alarm.GetString("kind"), alarm.GetString("message")));
        Assert.Equal(since, alarm.GetProperty("since").GetDateTime());
        Assert.Empty((await _cluster.Client.GetJsonAsync("/replication")).GetArray("alarms"));
        await Follower.WaitForMetricAsync("kvstore_alarm", "disk_full", 1);

        Alarms.Set(Kind, message: null);

        Assert.Empty((await Follower.Client.GetJsonAsync("/replication")).GetArray("alarms"));
        await Follower.WaitForMetricAsync("kvstore_alarm", "disk_full", 0);
    }

    [Fact]
    public async Task Kvstore_status_prints_the_alarm_and_exits_with_3()
    {
        Alarms.Set(Kind, "Free some space.");

        var text = await KvStoreCli.RunAsync("status", "--node", _cluster.Leader.Url);
        var json = await KvStoreCli.RunAsync("status", "--node", _cluster.Leader.Url, "--json");

        text.AssertExitCode(3);
        Assert.Matches(@"\nfollower1 .* degraded .* Alarm: disk_full", text.Output);
        Assert.Matches(@"\ndisk_full +follower1 .*Z +Free some space\.", text.Output);
        Assert.False(json.Json.GetProperty("healthy").GetBoolean());
        var alarm = Assert.Single(json.Json.GetArray("nodes").SelectMany(node => node.GetArray("alarms")));
        Assert.Equal("disk_full", alarm.GetString("kind"));
    }

    [Fact]
    public async Task The_cluster_page_shows_the_alarm_as_text()
    {
        Alarms.Set(Kind, "Free <some> space.");
        await using var web = await TestWebApp.StartAsync(_cluster);
        await web.WaitForViewAsync("the alarm", view => view.Nodes[1].Status?.Alarms is [_]);
        using var browser = new HttpClient { BaseAddress = web.Address };

        var page = await browser.GetStringAsync($"/login?t={TestWebApp.Token}", TestRun.Token);

        Assert.Contains("Disk full", page, StringComparison.Ordinal);
        Assert.Contains("Free &lt;some&gt; space.", page, StringComparison.Ordinal);
    }
}
