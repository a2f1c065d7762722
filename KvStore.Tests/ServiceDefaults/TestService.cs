using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>A minimal web application with the service defaults, running in process on a free port.</summary>
internal sealed class TestService : IAsyncDisposable
{
    private TestService(WebApplication app)
    {
        App = app;
    }

    public WebApplication App { get; }

    public string Address => App.Urls.First();

    public int Port => new Uri(Address).Port;

    public IServiceProvider Services => App.Services;

    /// <summary>Builds and starts a service.</summary>
    /// <param name="settings">Configuration values that take the place of environment variables.</param>
    /// <param name="configure">Runs before the service defaults are added.</param>
    /// <param name="map">Maps additional endpoints.</param>
    public static async Task<TestService> StartAsync(
        Dictionary<string, string?>? settings = null,
        Action<WebApplicationBuilder>? configure = null,
        Action<WebApplication>? map = null)
    {
        var builder = CreateBuilder(settings);
        configure?.Invoke(builder);
        builder.AddServiceDefaults();
        var app = builder.Build();
        app.MapDefaultEndpoints();
        map?.Invoke(app);
        await app.StartAsync();
        return new TestService(app);
    }

    /// <summary>Creates a builder to which the service defaults have not been added yet.</summary>
    public static WebApplicationBuilder CreateBuilder(Dictionary<string, string?>? settings = null)
    {
        var builder = WebApplication.CreateBuilder();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Logging.ClearProviders();
        builder.Configuration.AddInMemoryCollection(settings);
        return builder;
    }

    public async ValueTask DisposeAsync()
    {
        await App.StopAsync(); // Exports the buffered telemetry.
        await App.DisposeAsync();
    }
}
