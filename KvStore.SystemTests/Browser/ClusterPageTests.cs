using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Deque.AxeCore.Playwright;
using KvStore.Tests.Api;
using KvStore.Tests.Web;
using KvStore.Web.Cluster;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>
/// The page in a browser, with real nodes. Skipped unless <c>KVSTORE_CHROMIUM</c> says where Chromium is.
/// </summary>
public sealed class ClusterPageTests : IAsyncLifetime
{
    // Nothing leaves the machine, and it runs as root in a container too.
    private static readonly string[] Arguments =
    [
        "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
        "--disable-component-update", "--disable-sync",
    ];

    private readonly TestCluster _cluster = new() { Secret = "a-secret-of-the-tests" };
    private readonly ConcurrentQueue<string> _troubles = [];
    private RunningWeb? _web;
    private IPlaywright? _playwright;
    private IBrowser? _browser;

    public async Task InitializeAsync()
    {
        if (Prerequisites.Chromium is { } path)
        {
            await _cluster.InitializeAsync();
            _web = await RunningWeb.StartAsync(_cluster);
            _playwright = await Playwright.CreateAsync();
            _browser = await _playwright.Chromium.LaunchAsync(new() { ExecutablePath = path, Args = Arguments });
        }
    }

    public async Task DisposeAsync()
    {
        if (_browser is not null)
        {
            await _browser.DisposeAsync();
            _playwright!.Dispose();
            await _web!.DisposeAsync();
            await _cluster.DisposeAsync();
        }
    }

    [Fact]
    public async Task A_write_is_followed_through_the_cluster()
    {
        var page = await OpenAsync();
        await Button(page, "Pause follower2").ClickAsync();
        await Expect(Card(page, "follower2")).ToHaveAttributeAsync("data-state", "paused");

        await page.GetByLabel("Key").FillAsync("city");
        await page.GetByLabel("Value").FillAsync("Paris");
        await page.Keyboard.PressAsync("Enter");
        await Expect(page.GetByRole(AriaRole.Row).Filter(new() { HasText = "follower2" })).ToContainTextAsync("stale");
        await Expect(page.GetByText("3 of 5 followers had confirmed it")).ToBeVisibleAsync();
        await Expect(page.Locator(".timeline .quorum span")).ToHaveCountAsync(1);
        await Expect(page.Locator(".confirmed:has-text('3rd')")).ToHaveCountAsync(1);
        await Expect(page.Locator(".costs .track .theory")).ToHaveCountAsync(5);
        await Expect(page.GetByText("Its trace in Aspire's dashboard"))
            .ToHaveAttributeAsync("href", new Regex("^http://aspire.example/traces/detail/[0-9a-f]{32}$"));

        await Button(page, "Resume follower2").ClickAsync();
        await Expect(Card(page, "follower2")).ToContainTextAsync("It shows every write.");
        await Button(page, "Compare the stores").ClickAsync();
        await Expect(page.GetByText("All stores are identical.")).ToBeVisibleAsync();
        Assert.Empty(_troubles);
    }

    [Fact]
    public async Task The_sliders_obey_the_keyboard_and_a_failover_is_told()
    {
        var page = await OpenAsync();
        await Slider(page, "Write quorum").PressAsync("ArrowRight");
        await Slider(page, "Simulated lag, at least").PressAsync("ArrowRight");
        await _web!.ShowsAsync(
            "both settings", view => view.Leader?.Writes is { WriteQuorum: 4, MinDelayMs: 10, MaxDelayMs: 10 });

        await Button(page, "Cut the leader off for 20 s").ClickAsync();
        await Expect(Card(page, "leader")).ToHaveAttributeAsync("data-state", "leads alone");
        await Expect(page.Locator(".story")).ToContainTextAsync("Two nodes believe that they lead");
        await Expect(page.Locator(".story")).ToContainTextAsync("leader leads again");
        Assert.Empty(_troubles);
    }

    [Fact]
    public async Task Everybody_can_read_it_in_the_dark_and_on_a_phone()
    {
        await _web!.Part<NodeClient>()
            .WriteAsync(_cluster.Leader.Address, "k", "v", NodeClient.TraceParent(isSampled: false), default);
        foreach (var (width, colours) in
            new[] { (1280, ColorScheme.Light), (1280, ColorScheme.Dark), (390, ColorScheme.Light) })
        {
            var page = await OpenAsync(width, colours);
            await Expect(page.Locator(".timeline .quorum")).ToBeVisibleAsync();

            Assert.Equal(width, await page.EvaluateAsync<int>("document.documentElement.scrollWidth"));
            var faults = (await page.RunAxe()).Violations;
            Assert.Empty(
                faults.Select(fault => $"{fault.Help}: {string.Join(' ', fault.Nodes.Select(node => node.Html))}"));
        }

        Assert.Empty(_troubles);
    }

    private static ILocator Button(IPage page, string name) =>
        page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true });

    private static ILocator Slider(IPage page, string name) => page.GetByRole(AriaRole.Slider, new() { Name = name });

    private static ILocator Card(IPage page, string node) =>
        page.GetByRole(AriaRole.Article, new() { Name = node, Exact = true });

    private async Task<IPage> OpenAsync(int width = 1280, ColorScheme colours = ColorScheme.Light)
    {
        var size = new ViewportSize { Width = width, Height = 900 };
        var context = await _browser!.NewContextAsync(new() { ViewportSize = size, ColorScheme = colours });
        var page = await context.NewPageAsync();
        page.SetDefaultTimeout(60_000);
        SetDefaultExpectTimeout(60_000);
        page.PageError += (_, error) => _troubles.Enqueue(error);
        page.Console += (_, message) => Note(message.Type is "error" or "warning", message.Text);
        page.Request += (_, request) =>
            Note(
                !request.Url.StartsWith(_web!.Address.AbsoluteUri, StringComparison.Ordinal),
                $"elsewhere: {request.Url}");
        await page.GotoAsync($"{_web!.Address}login?t={RunningWeb.Token}");
        await Expect(page.Locator("main[data-live]")).ToBeVisibleAsync(); // From here on it answers to clicks.
        return page;
    }

    private void Note(bool isTrouble, string text)
    {
        if (isTrouble)
        {
            _troubles.Enqueue(text);
        }
    }
}
