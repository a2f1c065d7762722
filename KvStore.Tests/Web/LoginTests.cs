using System.Net;
using System.Net.WebSockets;

namespace KvStore.Tests.Web;

/// <summary>Tests that the cluster page reveals nothing and accepts no action without the token.</summary>
public sealed class LoginTests(LoginTests.Fixture fixture) : IClassFixture<LoginTests.Fixture>, IDisposable
{
    private readonly TestWebApp _web = fixture.Web;
    private readonly HttpClient _client = fixture.Web.CreateClient();

    public void Dispose() => _client.Dispose();

    [Theory]
    [InlineData("GET", "/")]
    [InlineData("POST", "/")]
    [InlineData("GET", "/no-such-page")]
    [InlineData("GET", "/_blazor?id=x")]
    [InlineData("POST", "/_blazor/negotiate?negotiateVersion=1")]
    [InlineData("GET", "/login")]
    [InlineData("GET", "/login?t=a-token-for-test")] // A prefix of the token.
    [InlineData("GET", "/", "kvstore-web=" + TestWebApp.Token)] // The token itself is not a valid cookie.
    public async Task An_unauthenticated_request_gets_the_login_page(string method, string path, string? cookie = null)
    {
        using var response = await SendAsync(method, path, cookie);

        Assert.Equal(HttpStatusCode.Unauthorized, response.StatusCode);
        response.Headers.TryGetValues("Set-Cookie", out var cookies);
        Assert.All(cookies ?? [], deletion => Assert.StartsWith("kvstore-web=;", deletion, StringComparison.Ordinal));
        var page = await response.Content.ReadAsStringAsync(TestRun.Token);
        Assert.Contains("Open the login link", page, StringComparison.Ordinal);
        var hasToken = path.Contains("t=", StringComparison.Ordinal);
        Assert.Equal(hasToken, page.Contains("The token is not valid", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_wrong_cookie_is_deleted()
    {
        using var response = await SendAsync("GET", "/", "kvstore-web=stale");

        Assert.Equal(HttpStatusCode.Unauthorized, response.StatusCode);
        Assert.Matches("^kvstore-web=; expires=.* 1970 ", response.Headers.GetValues("Set-Cookie").Single());
    }

    [Fact]
    public async Task The_login_link_sets_a_cookie_that_grants_access_without_revealing_the_token()
    {
        using var login = await SendAsync("GET", $"/login?t={TestWebApp.Token}");

        Assert.Equal((HttpStatusCode.Redirect, "/"), (login.StatusCode, login.Headers.Location!.OriginalString));
        var cookie = Assert.Single(login.Headers.GetValues("Set-Cookie"));
        Assert.Contains("httponly", cookie, StringComparison.OrdinalIgnoreCase);
        Assert.DoesNotContain(TestWebApp.Token, cookie, StringComparison.Ordinal);

        using var page = await SendAsync("GET", "/", cookie.Split(';')[0]);
        Assert.Equal(HttpStatusCode.OK, page.StatusCode);
        var policies = page.Headers.GetValues("Content-Security-Policy");
        Assert.Contains(policies, policy => policy.Contains("default-src 'self'"));
    }

    [Theory]
    [InlineData("/data?key=a%26b", "/data?key=a%26b")]
    [InlineData("//other.example/", "/")]
    [InlineData("/\\other.example/", "/")]
    [InlineData("https://other.example/", "/")]
    [InlineData("/a\r\nb", "/")]
    public async Task The_login_returns_only_to_this_site(string destination, string location)
    {
        var path = $"/login?t={TestWebApp.Token}&to={Uri.EscapeDataString(destination)}";

        using var login = await SendAsync("GET", path);

        Assert.Equal(location, login.Headers.Location!.OriginalString);
    }

    [Theory]
    [InlineData(null, true)] // The page's own origin.
    [InlineData("https://page.example", true)] // In ALLOWED_HOSTS.
    [InlineData("http://other.example", false)]
    [InlineData("http://127.0.0.1:1", false)] // The same site, so a browser sends the cookie.
    [InlineData("null", false)]
    public async Task A_WebSocket_is_accepted_only_from_the_page_itself(string? origin, bool isAccepted)
    {
        using var login = await SendAsync("GET", $"/login?t={TestWebApp.Token}");
        using var socket = new ClientWebSocket();
        socket.Options.CollectHttpResponseDetails = true;
        socket.Options.SetRequestHeader("Cookie", login.Headers.GetValues("Set-Cookie").Single().Split(';')[0]);
        socket.Options.SetRequestHeader("Origin", origin ?? _web.Address.GetLeftPart(UriPartial.Authority));

        await Record.ExceptionAsync(
            () => socket.ConnectAsync(new Uri($"ws://{_web.Address.Authority}/_blazor"), CancellationToken.None));

        Assert.Equal(isAccepted ? HttpStatusCode.SwitchingProtocols : HttpStatusCode.Forbidden, socket.HttpStatusCode);
    }

    [Theory]
    [InlineData("/health")]
    [InlineData("/alive")]
    [InlineData("/app.css")]
    [InlineData("/favicon.svg")]
    public async Task Probes_and_static_assets_need_no_authentication(string path)
    {
        using var response = await SendAsync("GET", path);

        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    private async Task<HttpResponseMessage> SendAsync(string method, string path, string? cookie = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        if (cookie is not null)
        {
            request.Headers.Add("Cookie", cookie);
        }

        return await _client.SendAsync(request);
    }

    /// <summary>One page for all tests. Their wrong guesses are too few to delay a login.</summary>
    public sealed class Fixture : IAsyncLifetime
    {
        internal TestWebApp Web { get; private set; } = null!;

        public async ValueTask InitializeAsync() => Web = await TestWebApp.StartAsync();

        public async ValueTask DisposeAsync() => await (Web?.DisposeAsync() ?? ValueTask.CompletedTask);
    }
}
