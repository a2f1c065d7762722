using System.Net;
using KvStore.Web;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace KvStore.Tests.Web;

/// <summary>Without the token nothing is shown and nothing can be done; and what the variables say of it.</summary>
public sealed class LoginTests : IAsyncLifetime
{
    private static readonly Dictionary<string, string?> Least =
        new() { ["NODES"] = "leader=http://leader, follower1=http://follower1" };

    private RunningWeb _web = null!;
    private HttpClient _client = null!;

    public async Task InitializeAsync()
    {
        _web = await RunningWeb.StartAsync();
        _client = _web.CreateClient();
    }

    public async Task DisposeAsync()
    {
        _client.Dispose();
        await _web.DisposeAsync();
    }

    [Theory]
    [InlineData("GET", "/")]
    [InlineData("POST", "/")]
    [InlineData("GET", "/no-such-page")]
    [InlineData("GET", "/_blazor?id=x")]
    [InlineData("POST", "/_blazor/negotiate?negotiateVersion=1")]
    [InlineData("GET", "/login")]
    [InlineData("GET", "/login?t=a-token-for-test")]
    [InlineData("GET", "/", "kvstore-web=a-token-for-tests")]
    public async Task Without_the_token_there_is_the_login_alone(string method, string path, string? cookie = null)
    {
        using var answer = await SendAsync(method, path, cookie);

        Assert.Equal(HttpStatusCode.Unauthorized, answer.StatusCode);
        Assert.False(answer.Headers.Contains("Set-Cookie"));
        var page = await answer.Content.ReadAsStringAsync();
        Assert.Contains("Open the login link", page, StringComparison.Ordinal);
        Assert.Equal(
            path.Contains("t=", StringComparison.Ordinal),
            page.Contains("This is not the token", StringComparison.Ordinal));
    }

    [Fact]
    public async Task The_link_opens_the_page_by_a_cookie_that_does_not_show_the_token()
    {
        using var login = await SendAsync("GET", $"/login?t={RunningWeb.Token}");

        Assert.Equal((HttpStatusCode.Redirect, "/"), (login.StatusCode, login.Headers.Location!.OriginalString));
        var cookie = Assert.Single(login.Headers.GetValues("Set-Cookie"));
        Assert.Contains("httponly", cookie, StringComparison.OrdinalIgnoreCase);
        Assert.DoesNotContain(RunningWeb.Token, cookie, StringComparison.Ordinal);

        using var page = await SendAsync("GET", "/", cookie.Split(';')[0]);
        Assert.Equal(HttpStatusCode.OK, page.StatusCode);
        Assert.Contains(
            page.Headers.GetValues("Content-Security-Policy"), policy => policy.Contains("default-src 'self'"));
    }

    [Theory]
    [InlineData("/health")]
    [InlineData("/alive")]
    [InlineData("/app.css")]
    [InlineData("/favicon.svg")]
    public async Task Probes_and_the_style_of_the_login_are_open(string path)
    {
        using var answer = await SendAsync("GET", path);

        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
    }

    [Fact]
    public void The_cluster_is_all_that_must_be_named_and_a_token_is_made()
    {
        var options = Read(Least);

        Assert.Equal(
            ["leader=http://leader/", "follower1=http://follower1/"],
            options.Nodes.Select(node => $"{node.Name}={node.Address}"));
        Assert.Equal((false, null), (options.IsTokenGiven, options.AspireDashboard));
        Assert.NotEqual(options.Token, Read(Least).Token);
    }

    [Theory]
    [InlineData("NODES", "")]
    [InlineData("NODES", "leader=http://leader")]
    [InlineData("NODES", "leader=http://leader,http://follower1")]
    [InlineData("NODES", "a=http://leader,a=http://follower1")]
    [InlineData("WEB_TOKEN", "short")]
    [InlineData("ASPIRE_DASHBOARD_URL", "here")]
    public void A_wrong_variable_is_named_with_what_is_allowed(string name, string value)
    {
        var failure = Assert.Throws<OptionsValidationException>(() => Read(new(Least) { [name] = value }));

        Assert.StartsWith(
            $"{name} is '{value}', allowed is ", Assert.Single(failure.Failures), StringComparison.Ordinal);
    }

    private static WebOptions Read(Dictionary<string, string?> variables) =>
        WebOptions.Read(new ConfigurationBuilder().AddInMemoryCollection(variables).Build());

    private async Task<HttpResponseMessage> SendAsync(string method, string path, string? cookie = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        if (cookie is not null)
        {
            request.Headers.Add("Cookie", cookie);
        }

        return await _client.SendAsync(request);
    }
}
