using System.Text.RegularExpressions;
using Deque.AxeCore.Playwright;
using KvStore.Web.Cluster;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests the Cluster view of the cluster page.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClusterPageTests : BrowserTest
{
    [Fact]
    public async Task A_write_displays_its_stale_reads_and_timeline_and_the_replicas_then_converge()
    {
        var page = await OpenPageAsync();
        await GetButton(page, "Pause follower2").ClickAsync();
        await Expect(GetNodeCard(page, "follower2")).ToHaveAttributeAsync("data-state", "paused");

        await page.GetByLabel("Key").FillAsync("city");
        await page.GetByLabel("Value").FillAsync("Paris");
        await page.Keyboard.PressAsync("Enter");
        await Expect(page.GetByRole(AriaRole.Row).Filter(new() { HasText = "follower2" })).ToContainTextAsync("stale");
        await Expect(GetLatestRead(page, "follower2")).ToContainTextAsync("→ Paris");
        await Expect(GetLatestRead(page, "follower1")).ToHaveTextAsync(new Regex(@"^\s*Paris\s+[\d.]+ m?s\s+trace"));
        await Expect(GetLatestRead(page, "follower1").GetByRole(AriaRole.Link))
            .ToHaveAttributeAsync("href", new Regex("^http://aspire.example/traces/detail/[0-9a-f]{32}$"));
        await Expect(page.GetByText("3 of 5 followers acknowledged the write")).ToBeVisibleAsync();
        await Expect(page.Locator(".timeline .quorum span")).ToHaveCountAsync(1);
        await Expect(page.Locator(".acknowledgement:has-text('3rd')")).ToHaveCountAsync(1);
        await Expect(page.Locator(".latencies .track .expected")).ToHaveCountAsync(5);
        await Expect(page.GetByText("View the trace in the Aspire dashboard"))
            .ToHaveAttributeAsync("href", new Regex("^http://aspire.example/traces/detail/[0-9a-f]{32}$"));

        await GetButton(page, "Resume follower2").ClickAsync();
        await Expect(GetNodeCard(page, "follower2")).ToContainTextAsync("Up to date.");
        await Cluster.WaitForConvergenceAsync(); // The button compares only once.
        await GetButton(page, "Compare replicas").ClickAsync();
        await Expect(page.GetByText("All replicas were identical at index")).ToBeVisibleAsync();
        Assert.Empty(BrowserErrors);
    }

    [Fact]
    public async Task A_card_displays_the_share_of_the_reads_that_its_node_has_served()
    {
        var page = await OpenPageAsync();
        var follower = Cluster.Followers[0];
        await Expect(GetNodeCard(page, follower.Id).Locator(".reads")).ToHaveTextAsync("No recent reads");

        (await follower.Client.FetchAsync("/keys/none?latest=true")).AssertKeyNotFound();

        await Expect(GetNodeCard(page, follower.Id).Locator(".reads")).ToHaveTextAsync("100 % of reads");
        await Expect(GetNodeCard(page, "leader").Locator(".reads")).ToHaveTextAsync("0 % of reads");
        Assert.Empty(BrowserErrors);
    }

    [Fact]
    public async Task The_sliders_work_with_the_keyboard_and_a_failover_displays_its_timeline()
    {
        var page = await OpenPageAsync();
        await GetSlider(page, "Write quorum").PressAsync("ArrowRight");
        await GetSlider(page, "Minimum simulated lag").PressAsync("ArrowRight");
        await Web.WaitForViewAsync(
            "the new settings", view => view.Leader?.Writes is { WriteQuorum: 4, MinDelayMs: 10, MaxDelayMs: 10 });
        await GetButton(page, "Use the default: half of the nodes").ClickAsync();
        await Web.WaitForViewAsync("the default", view => view.Leader?.Status is { WriteQuorumIsDefault: true });

        await GetButton(page, "Isolate the leader for 20 s").ClickAsync();
        await Expect(GetNodeCard(page, "leader")).ToHaveAttributeAsync("data-state", "isolated");
        await Expect(page.Locator(".events")).ToContainTextAsync("Two nodes claim leadership");
        await Expect(page.Locator(".events")).ToContainTextAsync("Node leader becomes the leader again");
        await Expect(page.Locator(".leader-change")).ToContainTextAsync("because leader is the preferred leader");
        await Expect(page.Locator(".last-failover")).ToContainTextAsync("because the connection to leader closed");
        await Expect(page.Locator(".last-failover li")).ToHaveCountAsync(5);
        Assert.Empty(BrowserErrors);
    }

    [Fact]
    public async Task A_slider_that_moves_the_other_says_so()
    {
        var page = await OpenPageAsync(PhoneWidth);

        await TabToAsync(page, GetSlider(page, "Minimum simulated lag"));
        await page.Keyboard.PressAsync("ArrowRight");
        await Expect(page.Locator(".lag-notice")).ToContainTextAsync("The maximum was raised to 10 ms too");
        await Expect(GetSlider(page, "Maximum simulated lag")).ToHaveValueAsync("10");
        await page.Keyboard.PressAsync("Tab");
        await page.Keyboard.PressAsync("ArrowLeft");

        await Expect(page.Locator(".lag-notice")).ToContainTextAsync("The minimum was lowered to 0 ms too");
        await Expect(GetSlider(page, "Minimum simulated lag")).ToHaveValueAsync("0");
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task Sliders_that_move_at_the_same_time_both_take_effect()
    {
        var page = await OpenPageAsync();

        await page.EvaluateAsync("""
            const [, minimum, maximum] = document.querySelectorAll('input[type=range]');
            for (const [slider, value] of [[maximum, 40], [minimum, 10]]) {
                slider.value = value;
                slider.dispatchEvent(new Event('change', { bubbles: true }));
            }
            """);

        await Web.WaitForViewAsync("both bounds", view => view.Leader?.Writes is { MinDelayMs: 10, MaxDelayMs: 40 });
    }

    [Fact]
    public async Task A_refused_write_has_no_timeline()
    {
        var page = await OpenPageAsync(PhoneWidth);
        await ActivateAsync(page, "Write");
        await Expect(page.Locator(".write-timeline")).ToContainTextAsync("key city");

        Assert.Equal("+OK", await ExecuteAsync("CONFIG SET maxmemory 1"));
        await TypeAsync(page, page.GetByLabel("Key"), "river");
        await page.Keyboard.PressAsync("Enter");

        await Expect(page.Locator("[aria-labelledby=try] p.error")).ToBeVisibleAsync();
        await Expect(page.Locator(".write-timeline")).ToHaveCountAsync(0);
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task Without_a_leader_nobody_can_be_isolated()
    {
        var page = await OpenPageAsync(PhoneWidth);

        foreach (var node in Cluster.Nodes.Reverse().Take(4).Append(Cluster.Leader).ToList())
        {
            await Cluster.StopNodeAsync(node.Id);
        }

        await Expect(page.Locator(".leader-status")).ToHaveTextAsync("The cluster has no leader.");
        await Expect(GetButton(page, "Isolate the leader for 20 s")).ToBeDisabledAsync();
        await Expect(page.GetByText("There is no working leader to isolate.")).ToBeVisibleAsync();
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task The_page_says_why_the_preferred_leader_waits()
    {
        var page = await OpenPageAsync(PhoneWidth);
        var preferred = Cluster.Leader;

        // Each failure doubles the cooldown, until the page cannot miss it.
        await Eventually.IsTrueAsync("a cooldown", async () =>
        {
            if (Web.Monitor.Current.Leader is { Id: "leader" } leader && !Web.Monitor.Failover.IsInProgress)
            {
                await Web.Monitor.IsolateAsync(leader, seconds: 2, TestRun.Token);
            }

            return await page.Locator("main:has(.preferred:has-text('cooldown')) .events:has-text('cooldown')")
                .IsVisibleAsync();
        });

        await AssertUsableAsync(page);
        await Expect(GetNodeCard(page, preferred.Id).Locator(".state")).ToHaveTextAsync("leads");
        await Expect(page.Locator(".events")).ToContainTextAsync(new Regex(@"Node follower\d handed over"));
    }

    [Fact]
    public async Task The_page_is_accessible_in_light_mode_in_dark_mode_and_on_a_phone()
    {
        (int Width, ColorScheme ColorScheme)[] displays =
            [(1280, ColorScheme.Light), (1280, ColorScheme.Dark), (390, ColorScheme.Light)];
        await Web.NodeClient.WriteAsync(new Uri(Cluster.Leader.Url), new("k", "v"), traceId: null, TestRun.Token);

        foreach (var (width, colorScheme) in displays)
        {
            var page = await OpenPageAsync(width, colorScheme);
            await Expect(page.Locator(".timeline .quorum")).ToBeVisibleAsync();

            await AssertUsableAsync(page);
        }
    }

    [Fact]
    public async Task An_open_page_follows_the_cluster_to_nine_members_and_down_to_one()
    {
        var page = await OpenPageAsync();
        await Cluster.AddNodeAsync("kvstore-6");
        await Cluster.AddNodeAsync("kvstore-7");
        (await Cluster.AddMemberAsync(Cluster.Leader, "kvstore-8", Cluster.GetUrl("kvstore-8"))).AssertOk();
        await Cluster.PostAdminAsync("/admin/replication/kvstore-8/pause"); // This keeps it a learner.
        await Cluster.StartJoiningNodeAsync("kvstore-8", Cluster.Leader);

        await Expect(GetNodeCard(page, "kvstore-8")).ToHaveAttributeAsync("data-state", "learner");
        await Expect(GetSlider(page, "Write quorum")).ToHaveAttributeAsync("max", "7");
        await WriteAndCheckLayoutAsync("4 of 7 followers acknowledged the write");

        (await Cluster.PostAdminAsync("/config/quorum", new { quorum = 1 })).AssertOk();
        foreach (var follower in Cluster.Followers)
        {
            (await Cluster.RemoveMemberAsync(Cluster.Leader, follower.Id)).AssertOk();
        }

        await Expect(page.GetByRole(AriaRole.Article)).ToHaveCountAsync(1);
        await Expect(GetNodeCard(page, "leader")).ToHaveAttributeAsync("data-state", "leader");
        await Expect(GetSlider(page, "Write quorum")).ToHaveCountAsync(0);
        await WriteAndCheckLayoutAsync("the write waited for its disk alone");
        Assert.Empty(BrowserErrors);

        async Task WriteAndCheckLayoutAsync(string summary)
        {
            await GetButton(page, "Write").ClickAsync();
            await Expect(page.GetByText(summary)).ToBeVisibleAsync();
            Assert.Empty((await page.RunAxe()).Violations.Select(violation => violation.Help));
            Assert.True(await page.EvaluateAsync<bool>(
                "[...document.querySelectorAll('html, .node')].every(e => e.scrollWidth <= e.clientWidth)"));
        }
    }

    private static ILocator GetLatestRead(IPage page, string node) =>
        page.GetByRole(AriaRole.Row).Filter(new() { HasText = node }).Locator("td").Nth(1);
}
