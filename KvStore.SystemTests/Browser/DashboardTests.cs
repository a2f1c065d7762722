using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Uses the Aspire dashboard of the real AppHost, on a phone's screen and with the keyboard.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class DashboardTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const string WebToken = "a-token-of-the-tests-that-is-long-enough";

    private readonly string _chromiumPath = Prerequisites.Chromium;
    private readonly TemporaryFolder _folder = new();
    private readonly ClusterLog _log = new();
    private AppHostCluster _run = null!;
    private Chromium _browser = null!;
    private IPage _page = null!;

    public async ValueTask InitializeAsync()
    {
        _run = await AppHostCluster.StartAsync(
            _folder.Path, _log, ["--Followers=2", $"--Parameters:web-token={WebToken}"], hasDashboard: true);
        _browser = await Chromium.LaunchAsync(_chromiumPath);
        _page = await _browser.NewPageAsync(width: 400);
        await _page.GotoAsync($"{await _run.GetDashboardUrlAsync()}");
    }

    public async ValueTask DisposeAsync()
    {
        await _browser.DisposeAsync();
        await _run.DisposeAsync();
        _log.MoveTo(output);
        _folder.Dispose();
    }

    [Fact]
    public async Task The_message_of_a_refused_command_stays_text()
    {
        var minimum = _page.GetByLabel("Minimum delay").First;
        await _page.GotoAsync($"{new Uri(new Uri(_page.Url), "/resources/kvstore")}");

        await OpenCommandAsync("Set simulated lag", minimum);
        await minimum.PressAsync("9");
        await _page.Keyboard.PressAsync("Tab");
        await _page.Keyboard.PressAsync("1");
        await _page.Keyboard.PressAsync("Tab");
        await _page.Keyboard.PressAsync("Enter");

        await Expect(_page.GetByRole(AriaRole.Listitem, new() { Name = "failed" }))
            .ToContainTextAsync("The simulated lag must be 0 <= minimum <= maximum < 5000 ms");
    }

    [Fact]
    public async Task The_link_of_a_write_opens_its_trace()
    {
        await _run.WaitUntilResourceIsHealthyAsync("web");
        await _page.GotoAsync($"{new Uri(_run.PageUrl, $"/login?t={WebToken}")}");
        await Expect(_page.Locator("main[data-interactive] .leader-status")).ToContainTextAsync("is the leader");

        await _page.GetByRole(AriaRole.Button, new() { Name = "Write", Exact = true }).PressAsync("Enter");
        var link = await _page.GetByText("View the trace in the Aspire dashboard").GetAttributeAsync("href");
        await _page.GotoAsync(link!);

        await Expect(_page.GetByText("wait for 1 of 2 followers").First).ToBeVisibleAsync();
    }

    // The dashboard closes its menu whenever the resource changes, so the keys may have to be pressed again.
    private Task OpenCommandAsync(string command, ILocator input) => Eventually.IsTrueAsync(command, async () =>
    {
        const float StepMs = 5_000;
        try
        {
            await _page.Keyboard.PressAsync("Escape");
            await PressAsync(AriaRole.Button, "Actions for kvstore", "Enter");
            await PressAsync(AriaRole.Menuitem, "Commands", "ArrowRight");
            await PressAsync(AriaRole.Menuitem, command, "Enter");
            await input.WaitForAsync(new() { Timeout = StepMs });
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }

        Task PressAsync(AriaRole role, string name, string key) =>
            _page.GetByRole(role, new() { Name = name, Exact = true }).First
                .PressAsync(key, new() { Timeout = StepMs });
    });
}
