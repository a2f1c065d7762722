using System.Security.Cryptography;
using KvStore.Web.Components;
using Microsoft.AspNetCore.Http.HttpResults;

namespace KvStore.Web;

/// <summary>Who opens the login link gets a cookie, and who brings the cookie is let in.</summary>
/// <remarks>
/// The cookie is derived from the token and does not show it. So it holds over restarts for as long as the token does.
/// </remarks>
internal sealed class LoginMiddleware(WebOptions options)
{
    public const string CookieName = "kvstore-web";

    // Blazor sets styles inline. Nothing comes from another machine, and nobody frames the page.
    private const string ContentSecurityPolicy =
        "default-src 'self'; style-src 'self' 'unsafe-inline'; base-uri 'self'; form-action 'self'; frame-ancestors 'none'";

    private readonly string _cookie =
        Convert.ToHexString(HMACSHA256.HashData(Encoding.UTF8.GetBytes(options.Token), "cluster page"u8));

    /// <summary>Lets a request pass, or shows the login in its place. Probes and files need none.</summary>
    public Task GuardAsync(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        var response = context.Response;
        response.Headers.ContentSecurityPolicy = ContentSecurityPolicy;
        response.Headers.XContentTypeOptions = "nosniff";
        response.Headers["Referrer-Policy"] = "no-referrer"; // The login link holds the token.
        var token = request.Query["t"].ToString();
        if (request.Path == "/login" && AreEqual(token, options.Token))
        {
            response.Cookies.Append(CookieName, _cookie, new CookieOptions
            {
                HttpOnly = true,
                IsEssential = true,
                MaxAge = TimeSpan.FromDays(3),
                // The link is opened from a terminal or a chat as often as from the address bar.
                SameSite = SameSiteMode.Lax,
                Secure = request.IsHttps,
            });
            response.Redirect("/");
            return Task.CompletedTask;
        }

        if (request.Path != "/login" && (IsOpen(request.Path) || AreEqual(request.Cookies[CookieName] ?? "", _cookie)))
        {
            return next(context);
        }

        return new RazorComponentResult<LoginPage>(new { IsRefused = token.Length > 0 })
        {
            StatusCode = StatusCodes.Status401Unauthorized
        }
            .ExecuteAsync(context);
    }

    private static bool IsOpen(PathString path) =>
        path == "/health" || path == "/alive" || path == "/metrics" || Path.GetExtension(path) is ".css" or ".svg";

    private static bool AreEqual(string one, string other) =>
        CryptographicOperations.FixedTimeEquals(Hash(one), Hash(other));

    private static byte[] Hash(string text) => SHA256.HashData(Encoding.UTF8.GetBytes(text));
}
