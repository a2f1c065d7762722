using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Deque.AxeCore.Playwright;
using KvStore.Tests.Web;
using KvStore.Web.Cluster;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests the cluster page against real nodes, in the Chromium named by <c>KVSTORE_CHROMIUM</c>.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClusterPageTests : IAsyncLifetime
{
    private const int TimeoutMs = 60_000;

    // These keep Chromium off the network, and let it run as root in a container.
    private static readonly string[] ChromiumArguments =
    [
        "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
        "--disable-component-update", "--disable-sync",
    ];

    private readonly string _chromiumPath = Prerequisites.Chromium;
    private readonly TestCluster _cluster = new() { Secret = "a-secret-for-tests" };

    // Script errors, console warnings, and requests to other origins.
    private readonly ConcurrentQueue<string> _browserErrors = [];

    private TestWebApp _web = null!;
    private IPlaywright _playwright = null!;
    private IBrowser _browser = null!;

    public async Task InitializeAsync()
    {
        await _cluster.InitializeAsync();
        _web = await TestWebApp.StartAsync(_cluster);
        await _web.WaitForHealthyClusterAsync();
        _playwright = await Playwright.CreateAsync();
        _browser = await _playwright.Chromium.LaunchAsync(
            new() { ExecutablePath = _chromiumPath, Args = ChromiumArguments });
    }

    public async Task DisposeAsync()
    {
        await _browser.DisposeAsync();
        _playwright.Dispose();
        await _web.DisposeAsync();
        await _cluster.DisposeAsync();
    }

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
        await Expect(page.GetByText("3 of 5 followers acknowledged the write")).ToBeVisibleAsync();
        await Expect(page.Locator(".timeline .quorum span")).ToHaveCountAsync(1);
        await Expect(page.Locator(".acknowledgement:has-text('3rd')")).ToHaveCountAsync(1);
        await Expect(page.Locator(".latencies .track .expected")).ToHaveCountAsync(5);
        await Expect(page.GetByText("View the trace in the Aspire dashboard"))
            .ToHaveAttributeAsync("href", new Regex("^http://aspire.example/traces/detail/[0-9a-f]{32}$"));

        await GetButton(page, "Resume follower2").ClickAsync();
        await Expect(GetNodeCard(page, "follower2")).ToContainTextAsync("Up to date.");
        await _cluster.WaitForConvergenceAsync(); // The button compares only once.
        await GetButton(page, "Compare replicas").ClickAsync();
        await Expect(page.GetByText("All replicas are identical.")).ToBeVisibleAsync();
        Assert.Empty(_browserErrors);
    }

    [Fact]
    public async Task The_sliders_work_with_the_keyboard_and_a_failover_displays_its_timeline()
    {
        var page = await OpenPageAsync();
        await GetSlider(page, "Write quorum").PressAsync("ArrowRight");
        await GetSlider(page, "Minimum simulated lag").PressAsync("ArrowRight");
        await _web.WaitForViewAsync(
            "the new settings", view => view.Leader?.Writes is { WriteQuorum: 4, MinDelayMs: 10, MaxDelayMs: 10 });

        await GetButton(page, "Isolate the leader for 20 s").ClickAsync();
        await Expect(GetNodeCard(page, "leader")).ToHaveAttributeAsync("data-state", "isolated");
        await Expect(page.Locator(".events")).ToContainTextAsync("Two nodes claim leadership");
        await Expect(page.Locator(".events")).ToContainTextAsync("leader becomes leader again");
        Assert.Empty(_browserErrors);
    }

    [Fact]
    public async Task The_page_is_accessible_in_light_mode_in_dark_mode_and_on_a_phone()
    {
        (int Width, ColorScheme ColorScheme)[] displays =
            [(1280, ColorScheme.Light), (1280, ColorScheme.Dark), (390, ColorScheme.Light)];
        await _web.NodeClient.WriteAsync(new Uri(_cluster.Leader.Url), new("k", "v"), traceId: null, default);

        foreach (var (width, colorScheme) in displays)
        {
            var page = await OpenPageAsync(width, colorScheme);
            await Expect(page.Locator(".timeline .quorum")).ToBeVisibleAsync();

            Assert.Equal(width, await page.EvaluateAsync<int>("document.documentElement.scrollWidth"));
            var violations = (await page.RunAxe()).Violations;
            Assert.Empty(violations.Select(
                violation => $"{violation.Help}: {string.Join(' ', violation.Nodes.Select(node => node.Html))}"));
        }

        Assert.Empty(_browserErrors);
    }

    [Fact]
    public async Task An_open_page_follows_the_cluster_to_nine_members_and_down_to_one()
    {
        var page = await OpenPageAsync();
        await _cluster.AddNodeAsync("kvstore-6");
        await _cluster.AddNodeAsync("kvstore-7");
        (await _cluster.AddMemberAsync(_cluster.Leader, "kvstore-8", _cluster.GetUrl("kvstore-8"))).AssertOk();
        await _cluster.PostAdminAsync("/admin/replication/kvstore-8/pause"); // This keeps it a learner.
        await _cluster.StartJoiningNodeAsync("kvstore-8", _cluster.Leader);

        await Expect(GetNodeCard(page, "kvstore-8")).ToHaveAttributeAsync("data-state", "learner");
        await Expect(GetSlider(page, "Write quorum")).ToHaveAttributeAsync("max", "7");
        await WriteAndCheckLayoutAsync("3 of 7 followers acknowledged the write");

        (await _cluster.PostAdminAsync("/config/quorum", new { quorum = 1 })).AssertOk();
        foreach (var follower in _cluster.Followers)
        {
            (await _cluster.RemoveMemberAsync(_cluster.Leader, follower.Id)).AssertOk();
        }

        await Expect(page.GetByRole(AriaRole.Article)).ToHaveCountAsync(1);
        await Expect(GetNodeCard(page, "leader")).ToHaveAttributeAsync("data-state", "leader");
        await Expect(GetSlider(page, "Write quorum")).ToHaveCountAsync(0);
        await WriteAndCheckLayoutAsync("the write waited for its disk alone");
        Assert.Empty(_browserErrors);

        async Task WriteAndCheckLayoutAsync(string summary)
        {
            await GetButton(page, "Write").ClickAsync();
            await Expect(page.GetByText(summary)).ToBeVisibleAsync();
            Assert.Empty((await page.RunAxe()).Violations.Select(violation => violation.Help));
            Assert.True(await page.EvaluateAsync<bool>(
                "[...document.querySelectorAll('html, .node')].every(e => e.scrollWidth <= e.clientWidth)"));
        }
    }

    private static ILocator GetButton(IPage page, string name) =>
        page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true });

    private static ILocator GetSlider(IPage page, string name) =>
        page.GetByRole(AriaRole.Slider, new() { Name = name });

    private static ILocator GetNodeCard(IPage page, string node) =>
        page.GetByRole(AriaRole.Article, new() { Name = node, Exact = true });

    // Logs in, and waits until Blazor has connected and the page responds to input.
    private async Task<IPage> OpenPageAsync(int width = 1280, ColorScheme colorScheme = ColorScheme.Light)
    {
        var viewport = new ViewportSize { Width = width, Height = 900 };
        var context = await _browser.NewContextAsync(new() { ViewportSize = viewport, ColorScheme = colorScheme });
        var page = await context.NewPageAsync();
        page.SetDefaultTimeout(TimeoutMs);
        SetDefaultExpectTimeout(TimeoutMs);
        page.PageError += (_, error) => _browserErrors.Enqueue(error);
        page.Console += OnConsoleMessage;
        page.Request += (_, request) => OnRequest(request.Url);
        await page.GotoAsync($"{_web.Address}login?t={TestWebApp.Token}");
        await Expect(page.Locator("main[data-interactive]")).ToBeVisibleAsync();
        return page;
    }

    private void OnConsoleMessage(object? sender, IConsoleMessage message)
    {
        if (message.Type is "error" or "warning")
        {
            _browserErrors.Enqueue(message.Text);
        }
    }

    private void OnRequest(string url)
    {
        if (!url.StartsWith(_web.Address.AbsoluteUri, StringComparison.Ordinal))
        {
            _browserErrors.Enqueue($"Request to another origin: {url}");
        }
    }
}
