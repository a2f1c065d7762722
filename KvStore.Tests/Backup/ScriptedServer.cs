using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Backup;

/// <summary>An HTTP server on this machine that stands in for a storage service, and answers as a test says.</summary>
internal sealed class ScriptedServer : IAsyncDisposable
{
    private WebApplication? _application;

    /// <summary>The server's address. Nothing listens there before <see cref="StartAsync"/>.</summary>
    public string Url { get; } = $"http://127.0.0.1:{FreePort.Next()}";

    public async Task StartAsync(RequestDelegate respond)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        _application = builder.Build();
        _application.Urls.Add(Url);
        _application.Run(respond);
        await _application.StartAsync();
    }

    public ValueTask DisposeAsync() => _application?.DisposeAsync() ?? ValueTask.CompletedTask;

    /// <summary>Sends an error in the XML that S3 and Azure share. Azure repeats the code in a header.</summary>
    public static Task FailAsync(HttpContext http, int status, string code, string message = "")
    {
        http.Response.StatusCode = status;
        http.Response.ContentType = "application/xml";
        http.Response.Headers["x-ms-error-code"] = code;
        return http.Response.WriteAsync($"<Error><Code>{code}</Code><Message>{message}</Message></Error>");
    }

    /// <summary>Sends the beginning of a body, and then nothing.</summary>
    public static async Task StallAsync(HttpContext http)
    {
        http.Response.ContentLength = 100;
        await http.Response.WriteAsync("the beginning");
        await Task.Delay(Timeout.Infinite, http.RequestAborted);
    }

    public static Task<string> ReadBodyAsync(HttpContext http) => new StreamReader(http.Request.Body).ReadToEndAsync();
}
