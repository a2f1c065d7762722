using System.Net;
using System.Security.Cryptography;
using KvStore.Client;
using KvStore.Transport;
using KvStore.Web.Components;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.AspNetCore.Http.HttpResults;

namespace KvStore.Web;

/// <summary>Authenticates browsers. The login link exchanges the token for a cookie that later requests send.</summary>
/// <remarks>
/// The cookie is an HMAC keyed with the token. It does not reveal the token, and it stays valid across restarts as long
/// as the token is unchanged. Anyone can compute it for a guessed token, so a wrong cookie is a failed login too. Its
/// random suffix cannot be guessed, and so exempts a browser that has logged in to this process from the delays.
/// </remarks>
internal sealed class LoginMiddleware(WebOptions options, LoginThrottle throttle, TimeProvider time) : IDisposable
{
    private const string CookieName = "kvstore-web";

    // A request that waits holds its connection and buffers, and no timeout of the server applies to it.
    private const int MaxWaitingLogins = 100;

    // Blazor needs inline styles. The page loads nothing from other origins and cannot be framed.
    private const string ContentSecurityPolicy =
        "default-src 'self'; style-src 'self' 'unsafe-inline'; base-uri 'self'; form-action 'self'; "
        + "frame-ancestors 'none'";

    private readonly SemaphoreSlim _delayTurn = new(1);
    private readonly string _cookieSuffix = RandomNumberGenerator.GetHexString(32);
    private readonly string _cookieValue =
        Convert.ToHexString(HMACSHA256.HashData(Encoding.UTF8.GetBytes(options.Token), "cluster page"u8));

    private int _waitingCount;

    private string CurrentCookie => $"{_cookieValue}.{_cookieSuffix}";

    /// <summary>
    /// Passes on an authenticated request, and responds to any other with the login page. Probes, style sheets and
    /// icons need no authentication.
    /// </summary>
    public async Task InvokeAsync(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        var headers = context.Response.Headers;
        headers.ContentSecurityPolicy = ContentSecurityPolicy;
        headers.XContentTypeOptions = "nosniff";
        headers["Referrer-Policy"] = "no-referrer"; // The login URL contains the token.

        // A browser sends the cookie from every page of the same site, such as another port of localhost, and lets
        // that page use a WebSocket. The host needs no check, because a page with another name gets no cookie.
        // A POST is exempt: its response is hidden from other origins, and the referrer policy can blank its origin.
        if (!HttpMethods.IsPost(request.Method) && !options.AllowedHosts.AllowsOrigin(name => request.Headers[name]))
        {
            context.Response.StatusCode = StatusCodes.Status403Forbidden;
            await context.Response.WriteAsync(
                "The request comes from another origin. If a reverse proxy serves this page under another name, add "
                + "that name to ALLOWED_HOSTS.",
                context.RequestAborted);
            return;
        }

        var isLogin = request.Path == "/login";
        var cookie = request.Cookies[CookieName] ?? "";
        if (!isLogin && (AllowsAnonymous(request.Path) || FixedTimeEquals(cookie, CurrentCookie)))
        {
            await next(context);
            return;
        }

        var token = request.Query["t"].ToString();
        var (presented, expected) = isLogin ? (token, options.Token) : (cookie.Split('.', 2)[0], _cookieValue);
        var slot = GetThrottleSlot(context);
        if (presented.Length > 0 && !await TryWaitForTurnAsync(slot, context.RequestAborted))
        {
            context.Response.StatusCode = StatusCodes.Status429TooManyRequests;
            headers.Connection = "close";
            await context.Response.WriteAsync(
                "Too many logins from this address have failed. Try again later.", context.RequestAborted);
            return;
        }

        if (FixedTimeEquals(presented, expected))
        {
            SetCookie(context); // This also renews a cookie from before a restart.
            if (isLogin)
            {
                context.Response.Redirect(GetDestination(request));
            }
            else
            {
                await next(context);
            }

            return;
        }

        if (presented.Length > 0)
        {
            throttle.RecordFailure(slot);
        }

        // A page that was open before the token changed would fail a login each time it reconnects.
        if (!isLogin && cookie.Length > 0)
        {
            context.Response.Cookies.Delete(CookieName);
        }

        var parameters = new { IsTokenInvalid = token.Length > 0, Destination = GetDestination(request) };
        var loginPage = new RazorComponentResult<LoginPage>(parameters)
        {
            StatusCode = StatusCodes.Status401Unauthorized,
        };
        await loginPage.ExecuteAsync(context);
    }

    public void Dispose() => _delayTurn.Dispose();

    private static bool AllowsAnonymous(PathString path) =>
        path == "/health" || path == "/alive" || path == "/metrics" || Path.GetExtension(path) is ".css" or ".svg";

    // Returns the page that the user has asked for, which is never on another site.
    private static string GetDestination(HttpRequest request)
    {
        var url = request.Path == "/login" ? request.Query["to"].ToString() : request.GetEncodedPathAndQuery();
        return RedirectHttpResult.IsLocalUrl(url) && Ascii.IsValid(url) ? url : "/";
    }

    // Hashing first keeps the comparison from revealing the secret's length.
    private static bool FixedTimeEquals(string left, string right) =>
        CryptographicOperations.FixedTimeEquals(Hash(left), Hash(right));

    private static byte[] Hash(string text) => SHA256.HashData(Encoding.UTF8.GetBytes(text));

    // The address in context.Connection can come from X-Forwarded-For, which the client chooses.
    private static int GetThrottleSlot(HttpContext context) => LoginThrottle.GetSlot(
        (context.Features.Get<IConnectionSocketFeature>()?.Socket.RemoteEndPoint as IPEndPoint)?.Address);

    // The delays pass one after the other, so more connections get no more guesses. Returns false if too many wait.
    private async ValueTask<bool> TryWaitForTurnAsync(int slot, CancellationToken aborted)
    {
        var delay = throttle.GetDelay(slot);
        if (delay == TimeSpan.Zero)
        {
            return true;
        }

        throttle.CountDelay();
        try
        {
            if (Interlocked.Increment(ref _waitingCount) > MaxWaitingLogins)
            {
                return false;
            }

            await _delayTurn.WaitAsync(aborted);
            await Task.Delay(delay, time, aborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _delayTurn.Release();
            aborted.ThrowIfCancellationRequested();
            return true;
        }
        finally
        {
            Interlocked.Decrement(ref _waitingCount);
        }
    }

    private void SetCookie(HttpContext context) => context.Response.Cookies.Append(CookieName, CurrentCookie, new()
    {
        HttpOnly = true,
        IsEssential = true,
        MaxAge = TimeSpan.FromDays(3),
        SameSite = SameSiteMode.Lax, // Strict would break a login link opened from another site, such as a chat.
        Secure = context.Request.IsHttps,
    });
}
