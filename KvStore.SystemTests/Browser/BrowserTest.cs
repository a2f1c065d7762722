using System.Collections.Concurrent;
using Deque.AxeCore.Playwright;
using KvStore.Tests.Web;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Runs the cluster page against real nodes, in the Chromium named by <c>KVSTORE_CHROMIUM</c>.</summary>
public abstract class BrowserTest : IAsyncLifetime
{
    protected const int PhoneWidth = 400;

    private readonly string _chromiumPath = Prerequisites.Chromium;
    private Chromium _browser = null!;

    protected TestCluster Cluster { get; } = new()
    {
        Secret = "a-secret-for-tests",

        // Writes are sampled only if there is a collector, which need not answer.
        Settings = { ["ALLOW_FLUSH"] = "true", ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "http://127.0.0.1:1" },
    };

    /// <summary>Script errors, console warnings, and requests to other origins.</summary>
    protected ConcurrentQueue<string> BrowserErrors { get; } = [];

    private protected TestWebApp Web { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        await Cluster.InitializeAsync();
        Web = await TestWebApp.StartAsync(Cluster, settings: CreateWebSettings());
        await Web.WaitForHealthyClusterAsync();
        _browser = await Chromium.LaunchAsync(_chromiumPath);
    }

    public virtual async ValueTask DisposeAsync()
    {
        await _browser.DisposeAsync();
        await Web.DisposeAsync();
        await Cluster.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    protected static ILocator GetButton(IPage page, string name) =>
        page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true });

    protected static ILocator GetTextbox(IPage page, string name) =>
        page.GetByRole(AriaRole.Textbox, new() { Name = name });

    protected static ILocator GetNodeCard(IPage page, string node) =>
        page.GetByRole(AriaRole.Article, new() { Name = node, Exact = true });

    protected static ILocator GetSlider(IPage page, string name) =>
        page.GetByRole(AriaRole.Slider, new() { Name = name });

    protected static Task TabToAsync(IPage page, ILocator control) => Eventually.IsTrueAsync($"{control}", async () =>
    {
        // Shift+Tab is for a control that comes before the focus.
        var key = await control.EvaluateAsync<string?>("""
            control => control === document.activeElement ? null
                : document.activeElement.compareDocumentPosition(control) & Node.DOCUMENT_POSITION_FOLLOWING ? 'Tab'
                : 'Shift+Tab'
            """);
        await (key is null ? Task.CompletedTask : page.Keyboard.PressAsync(key));
        return await control.EvaluateAsync<bool>("control => control === document.activeElement");
    });

    /// <summary>Presses a button with the keyboard alone.</summary>
    protected static async Task ActivateAsync(IPage page, string button)
    {
        await TabToAsync(page, GetButton(page, button));
        await page.Keyboard.PressAsync("Enter");
    }

    /// <summary>Replaces the text of an input with the keyboard alone.</summary>
    protected static async Task TypeAsync(IPage page, ILocator input, string text)
    {
        await TabToAsync(page, input);
        await page.Keyboard.PressAsync("Control+A");
        await page.Keyboard.TypeAsync(text);
    }

    /// <summary>Asserts that the page is accessible, fits its screen, and has reported no error.</summary>
    protected async Task AssertUsableAsync(IPage page)
    {
        Assert.Equal(page.ViewportSize!.Width, await page.EvaluateAsync<int>("document.documentElement.scrollWidth"));
        Assert.Empty((await page.RunAxe()).Violations.Select(
            violation => $"{violation.Help}: {string.Join(' ', violation.Nodes.Select(node => node.Html))}"));
        Assert.Empty(BrowserErrors);
    }

    protected virtual Dictionary<string, string> CreateWebSettings() => [];

    protected Task<string> ExecuteAsync(string command) => Cluster.Leader.ExecuteAsync(command);

    protected async Task<IPage> OpenDataAsync(int width = 1280, ColorScheme colorScheme = ColorScheme.Light)
    {
        var page = await OpenPageAsync(width, colorScheme);
        await page.GetByRole(AriaRole.Link, new() { Name = "Data", Exact = true }).PressAsync("Enter");
        await Expect(page.Locator("main.data[data-interactive]")).ToBeVisibleAsync();
        return page;
    }

    // Logs in, and waits until Blazor has connected and the page responds to input.
    protected async Task<IPage> OpenPageAsync(int width = 1280, ColorScheme colorScheme = ColorScheme.Light)
    {
        var page = await _browser.NewPageAsync(width, colorScheme);
        page.PageError += (_, error) => BrowserErrors.Enqueue(error);
        page.Console += OnConsoleMessage;
        page.Request += (_, request) => OnRequest(request.Url);
        await page.GotoAsync($"{Web.Address}login?t={TestWebApp.Token}");
        await Expect(page.Locator("main[data-interactive]")).ToBeVisibleAsync();
        return page;
    }

    private void OnConsoleMessage(object? sender, IConsoleMessage message)
    {
        if (message.Type is "error" or "warning")
        {
            BrowserErrors.Enqueue(message.Text);
        }
    }

    private void OnRequest(string url)
    {
        if (!url.StartsWith(Web.Address.AbsoluteUri, StringComparison.Ordinal))
        {
            BrowserErrors.Enqueue($"Request to another origin: {url}");
        }
    }
}
