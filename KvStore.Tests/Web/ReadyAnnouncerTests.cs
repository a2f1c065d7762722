using KvStore.Client;
using KvStore.Web;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Web;

/// <summary>Tests what the page prints under Compose.</summary>
public sealed class ReadyAnnouncerTests
{
    private const string SlowStart = "KvStore does not accept writes yet.";
    private const string Ready = "KvStore is ready.";

    [Fact]
    public async Task The_login_links_are_printed_once_while_there_is_no_leader()
    {
        var options = ReadOptions(webToken: null);

        var log = await AnnounceAsync(options, pollsWithoutLeader: 4);

        var beforeReady = log[..log.IndexOf(Ready, StringComparison.Ordinal)];
        Assert.Equal(2, beforeReady.Split(SlowStart).Length);
        Assert.Contains($"http://page/login?t={options.Token}", beforeReady, StringComparison.Ordinal);
        Assert.Contains("http://dashboard/login?t=dashboard-token", beforeReady, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cluster_that_is_ready_at_once_is_not_reported_as_slow()
    {
        var log = await AnnounceAsync(ReadOptions(webToken: null), pollsWithoutLeader: 0);

        Assert.Contains(Ready, log, StringComparison.Ordinal);
        Assert.DoesNotContain(SlowStart, log, StringComparison.Ordinal);
    }

    [Fact]
    public async Task WEB_TOKEN_keeps_both_tokens_out_of_the_log()
    {
        var log = await AnnounceAsync(ReadOptions("a-long-page-token"), pollsWithoutLeader: 2);

        Assert.Contains(SlowStart, log, StringComparison.Ordinal);
        Assert.Contains(Ready, log, StringComparison.Ordinal);
        Assert.DoesNotContain("page-token", log, StringComparison.Ordinal);
        Assert.DoesNotContain("dashboard-token", log, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_addresses_show_where_the_password_goes()
    {
        var log = await AnnounceAsync(ReadOptions(webToken: null) with { HasPassword = true }, pollsWithoutLeader: 0);

        Assert.Contains("redis://default:PASSWORD@primary", log, StringComparison.Ordinal);
        Assert.Contains("the value of REDIS_PASSWORD", log, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_is_down_is_named()
    {
        var log = await AnnounceAsync(
            ReadOptions(webToken: null), pollsWithoutLeader: 0, StubNodes.CreateNode("follower1", status: null));

        Assert.Contains("KvStore is ready, but follower1 is down.", log, StringComparison.Ordinal);
    }

    // At least 30 s of fake time pass between two polls.
    private static async Task<string> AnnounceAsync(
        WebOptions options, int pollsWithoutLeader, params PolledNode[] followers)
    {
        var status = StubNodes.CreateStatus("leader", "leader", term: 1, lastIndex: 1) with { CommitIndex = 1 };
        var ready = new ClusterStatus([StubNodes.CreateNode("leader", status), .. followers]);
        var time = new FakeTimeProvider();
        var polls = 0;
        using var output = new StringWriter(CultureInfo.InvariantCulture);
        using var announcer = new ReadyAnnouncer(
            options, () => polls++ < pollsWithoutLeader ? new ClusterStatus([]) : ready, time, output);

        await announcer.StartAsync(default);
        var running = announcer.ExecuteTask!;
        await Eventually.IsTrueAsync("the ready message", () =>
        {
            time.Advance(TimeSpan.FromSeconds(30));
            return Task.FromResult(running.IsCompleted);
        });
        await running;
        return output.ToString();
    }

    private static WebOptions ReadOptions(string? webToken)
    {
        Dictionary<string, string?> settings = new()
        {
            ["NODES"] = "leader=http://leader",
            ["PUBLIC_URL"] = "http://page",
            ["PRIMARY_URL"] = "http://primary",
            ["PRIMARY_REDIS_URL"] = "redis://primary",
            ["ASPIRE_DASHBOARD_URL"] = "http://dashboard",
            ["WEB_TOKEN"] = webToken,
        };
        var options = WebOptions.Read(new ConfigurationBuilder().AddInMemoryCollection(settings).Build());
        return options with { DashboardToken = "dashboard-token" };
    }
}
