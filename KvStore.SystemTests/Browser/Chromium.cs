using Microsoft.Playwright;

namespace KvStore.SystemTests.Browser;

/// <summary>The browser that <c>KVSTORE_CHROMIUM</c> names.</summary>
internal sealed class Chromium(IPlaywright playwright, IBrowser browser) : IAsyncDisposable
{
    private const int TimeoutMs = 60_000;

    // These keep Chromium off the network, and let it run as root in a container.
    private static readonly string[] Arguments =
    [
        "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
        "--disable-component-update", "--disable-sync",
    ];

    public static async Task<Chromium> LaunchAsync(string path)
    {
        var playwright = await Playwright.CreateAsync();
        var browser = await playwright.Chromium.LaunchAsync(new() { ExecutablePath = path, Args = Arguments });
        return new Chromium(playwright, browser);
    }

    /// <summary>Opens a blank page with cookies of its own.</summary>
    public async Task<IPage> NewPageAsync(int width, ColorScheme colorScheme = ColorScheme.Light)
    {
        var viewport = new ViewportSize { Width = width, Height = 900 };
        var context = await browser.NewContextAsync(new() { ViewportSize = viewport, ColorScheme = colorScheme });
        var page = await context.NewPageAsync();
        page.SetDefaultTimeout(TimeoutMs);
        Assertions.SetDefaultExpectTimeout(TimeoutMs);
        return page;
    }

    public async ValueTask DisposeAsync()
    {
        await browser.DisposeAsync();
        playwright.Dispose();
    }
}
