using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Transport;

namespace KvStore.Node;

/// <summary>
/// Stands in for a node on its HTTP port while it moves to a recovered cluster. Reading the backups can take any time,
/// and a liveness probe that got no answer would kill the node, which would have to start over.
/// </summary>
internal static class RecoveryServer
{
    /// <summary>Builds a server that answers <c>/alive</c> with 200, and everything else with 503.</summary>
    /// <param name="args">The node's arguments.</param>
    public static WebApplication Build(string[] args, TimeProvider time)
    {
        var builder = WebApplication.CreateSlimBuilder(SettingArguments.Translate(args, Servers.Node));
        var options = NodeOptions.Read(builder.Configuration);
        builder.Logging.ClearProviders(); // The node that is being built logs the recovery.
        builder.UseApiServer(NodeOptions.FirstDefaultPort + options.NodeIndex, options.Certificates);
        builder.Services.AddSingleton(time);
        builder.Services.AddSingleton<IHostLifetime, NoSignalLifetime>();
        builder.Services.AddConnections(options.Connections);

        var app = builder.Build();
        app.UseHttpMemory();
        app.UseAdmission(proxyToken: null);
        app.Run(context => Answer(context.Request, options.NodeId).ExecuteAsync(context));
        return app;
    }

    private static IResult Answer(HttpRequest request, string nodeId)
    {
        var reason = $"{nodeId} is moving to a recovered cluster, and may be reading the backups. Wait for it.";
        var health = new HealthInfo("unhealthy", "follower", nodeId, reason, [reason]);
        return request.Path.Value switch
        {
            "/alive" => Results.Text("Healthy"),
            "/health" => health.ToResult(StatusCodes.Status503ServiceUnavailable),
            _ when HttpMethods.IsGet(request.Method) => ApiProblem.Unavailable(reason).AsNotLeader(),
            _ => ApiProblem.WriteRejected(reason).AsNotLeader(),
        };
    }

    // The default lifetime would catch SIGTERM and stop only this server, while the recovery went on.
    private sealed class NoSignalLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
