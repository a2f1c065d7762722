using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Pipelines;
using Aspire.Hosting.Publishing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>Publishes an application for Docker Compose, unless a compute environment deploys it.</summary>
internal static class ClusterPublisher
{
    /// <summary>Call this before each cluster is added. One step publishes all clusters.</summary>
    internal static void AddClusterPublisher(this IDistributedApplicationBuilder builder)
    {
        if (builder.ExecutionContext.IsPublishMode && !builder.Resources.OfType<KvStoreResource>().Any())
        {
            builder.Eventing.Subscribe<BeforePublishEvent>((publish, _) => WarnOfUnknownTargetAsync(publish));
            builder.Pipeline.AddStep("publish-kvstore", PublishAsync, requiredBy: WellKnownPipelineSteps.Publish);
        }
    }

    private static Task WarnOfUnknownTargetAsync(BeforePublishEvent publish)
    {
        var isManifest = publish.Services.GetRequiredService<IConfiguration>()["Pipeline:Step"] == "publish-manifest";
        if (isManifest || publish.Model.Resources.OfType<IComputeEnvironmentResource>().Any())
        {
            publish.Services.GetRequiredService<ILoggerFactory>().CreateLogger("KvStore").LogWarning(
                "Check the target of this deployment. Each KvStore node needs a stable host name, a persistent disk of "
                + "its own, exactly one instance and a restart policy, or the cluster can lose data. If the target "
                + "lacks one of them, run KvStore elsewhere, such as with its Helm chart, and call "
                + "AddConnectionString in publish mode.");
        }

        return Task.CompletedTask;
    }

    private static async Task PublishAsync(PipelineStepContext context)
    {
        var isEnabled =
            context.Services.GetRequiredService<IConfiguration>().GetSwitch("KvStore:PublishCompose") ?? true;
        if (isEnabled && !context.Model.Resources.OfType<IComputeEnvironmentResource>().Any())
        {
            await ComposeFolder.WriteAsync(context);
        }
    }
}
