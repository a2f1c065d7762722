using System.Net;
using System.Text.RegularExpressions;
using KvStore.Client;
using KvStore.Tests.Telemetry;
using KvStore.Transport;
using KvStore.Web;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Web;

/// <summary>Tests that the cluster page's token can be neither overheard, read in telemetry, nor guessed.</summary>
[Collection(TracingTests.Name)]
public sealed class TokenProtectionTests
{
    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task The_page_serves_HTTPS_with_the_certificate_of_the_nodes()
    {
        using var root = new TestCertificateAuthority("root");
        using var authority = new TestCertificateAuthority("intermediate", root);
        var settings = authority.IssueNodeSettings("127.0.0.1");
        settings["urls"] = $"https://127.0.0.1:{FreePort.Next()}";
        await using var web = await TestWebApp.StartAsync(settings: settings);
        using var client = web.CreateClient(root.CreateClientOptions("127.0.0.1"));
        client.DefaultRequestVersion = HttpVersion.Version20;

        using var login = await client.GetAsync($"/login?t={web.LoginToken}", TestRun.Token);

        Assert.Contains("; secure", login.Headers.GetValues("Set-Cookie").Single(), StringComparison.Ordinal);
        Assert.Equal(HttpVersion.Version11, login.Version); // HTTP/2 would allow many guesses at a time.
    }

    [Fact]
    public async Task HTTPS_without_a_certificate_is_an_error_that_names_the_settings()
    {
        var error = await Assert.ThrowsAsync<SettingsException>(
            () => TestWebApp.StartAsync(settings: new() { ["urls"] = "https://127.0.0.1:0" }));

        Assert.Contains("TLS_CERT_FILE and TLS_KEY_FILE", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_generated_token_is_not_exported_at_any_log_level()
    {
        await using var collector = await OtlpReceiver.StartAsync();
        await using var web = await TestWebApp.StartAsync(settings: new()
        {
            ["WEB_TOKEN"] = "",
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = collector.GrpcEndpoint,
            ["OTEL_BLRP_SCHEDULE_DELAY"] = "50",
            ["Logging:OpenTelemetry:LogLevel:Default"] = "Trace",
        });
        using var client = web.CreateClient();

        using var login = await client.GetAsync($"/login?t={web.LoginToken}", TestRun.Token);
        using var later = await client.GetAsync("/favicon.svg", TestRun.Token);

        await collector.WaitForAsync(
            () => collector.Logs.Any(log => Regex.IsMatch(log.Body, "Sending file.*favicon")),
            TimeSpan.FromSeconds(90));
        Assert.Equal(HttpStatusCode.Redirect, login.StatusCode);
        Assert.DoesNotContain(collector.Logs, log => log.Body.Contains(web.LoginToken, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("/login?t=guess", null)]
    [InlineData("/", "kvstore-web=guess")] // Anyone can compute the cookie of a guessed token.
    public async Task Wrong_guesses_delay_the_logins_from_their_real_address(string path, string? cookie)
    {
        await using var web = await TestWebApp.StartAsync(settings: new() { ["ForwardedHeaders_Enabled"] = "true" });
        using var client = web.CreateClient();
        var guessCount = 0;

        await Eventually.IsTrueAsync("a login to be delayed", async () =>
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, path);
            request.Headers.TryAddWithoutValidation("Cookie", cookie);
            request.Headers.Add("X-Forwarded-For", $"{new IPAddress(++guessCount)}");
            using var response = await client.SendAsync(request);
            Assert.Equal(HttpStatusCode.Unauthorized, response.StatusCode);
            return Regex.IsMatch(await client.GetStringAsync("/metrics"), @"delayed_logins_total(\{.*\})? [1-9]");
        });

        using var login = await client.GetAsync($"/login?t={web.LoginToken}", TestRun.Token);
        Assert.Equal(HttpStatusCode.Redirect, login.StatusCode);
    }

    [Theory]
    [InlineData("Logging:LogLevel:Default")]
    [InlineData("Logging:Console:LogLevel:Default")]
    [InlineData("Logging:Console:LogLevel:Microsoft.AspNetCore.Hosting.Diagnostics")]
    public async Task No_setting_turns_on_the_log_of_request_URLs(string setting)
    {
        await using var web = await TestWebApp.StartAsync(settings: new() { [setting] = "Information" });

        var loggers = web.Services.GetRequiredService<ILoggerFactory>();

        Assert.False(loggers.CreateLogger("Microsoft.AspNetCore.Hosting.Diagnostics").IsEnabled(LogLevel.Information));
    }

    [Fact]
    public async Task Parallel_guesses_wait_one_after_the_other_and_only_up_to_a_limit()
    {
        var options = CreateOptions();
        var time = new StoppedTime();
        var throttle = new LoginThrottle(time);
        using var login = new LoginMiddleware(options, throttle, time);
        using var abort = new CancellationTokenSource();
        var slot = LoginThrottle.GetSlot(address: null);
        while (throttle.GetDelay(slot) == TimeSpan.Zero)
        {
            throttle.RecordFailure(slot);
        }

        Task[] guesses = [.. Enumerable.Range(0, 100).Select(_ => GuessAsync())];
        var excess = GuessAsync();

        Assert.Equal(1, time.TimerCount);
        Assert.True(excess.IsCompleted);
        Assert.Equal(StatusCodes.Status429TooManyRequests, await excess);
        await abort.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.WhenAll(guesses));

        async Task<int> GuessAsync()
        {
            var context = new DefaultHttpContext
            {
                Request = { Path = "/login", QueryString = new("?t=guess") },
                RequestAborted = abort.Token,
            };
            await login.InvokeAsync(context, _ => Task.CompletedTask);
            return context.Response.StatusCode;
        }
    }

    [Fact]
    public async Task A_cookie_is_renewed_after_a_restart_and_then_does_not_wait_behind_guesses()
    {
        var options = CreateOptions();
        var time = new StoppedTime();
        var throttle = new LoginThrottle(time);
        using var login = new LoginMiddleware(options, throttle, time);
        var first = new DefaultHttpContext { Request = { Path = "/login", QueryString = new($"?t={options.Token}") } };
        using var earlier = new LoginMiddleware(options, throttle, time);
        await earlier.InvokeAsync(first, _ => Task.CompletedTask);
        var second = CreateNextRequest(first);
        await login.InvokeAsync(second, _ => Task.CompletedTask);
        var slot = LoginThrottle.GetSlot(address: null);
        while (throttle.GetDelay(slot) == TimeSpan.Zero)
        {
            throttle.RecordFailure(slot);
        }

        var later = CreateNextRequest(second);
        var serving = login.InvokeAsync(later, _ => Task.CompletedTask);

        Assert.Equal(0, time.TimerCount);
        await serving;
        Assert.Equal(StatusCodes.Status200OK, later.Response.StatusCode);

        static DefaultHttpContext CreateNextRequest(HttpContext previous) => new()
        {
            Request = { Path = "/", Headers = { Cookie = $"{previous.Response.Headers.SetCookie}".Split(';')[0] } },
        };
    }

    private static WebOptions CreateOptions() => WebOptions.Read(
        new ConfigurationBuilder().AddInMemoryCollection([new("NODES", "leader=http://leader")]).Build());

    private sealed class StoppedTime : TimeProvider
    {
        public int TimerCount { get; private set; }

        public override long GetTimestamp() => 0;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            TimerCount++;
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }
    }
}
