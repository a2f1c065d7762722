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
            builder.Eventing.Subscribe<BeforePublishEvent>((publish, _) => PrepareAsync(publish));
            builder.Pipeline.AddStep("publish-kvstore", PublishAsync, requiredBy: WellKnownPipelineSteps.Publish);
        }
    }

    private static Task PrepareAsync(BeforePublishEvent publish)
    {
        // An environment builds and pushes an image for each of its resources, so they cannot share one.
        if (publish.Model.Resources.OfType<IComputeEnvironmentResource>().FirstOrDefault() is { } environment)
        {
            publish.Services.GetRequiredService<ILoggerFactory>().CreateLogger("KvStore").LogWarning(
                "Check what '{Environment}' deploys. Each KvStore node needs a stable host name, a persistent disk of "
                + "its own, exactly one instance and a restart policy, or the cluster can lose data. If the target "
                + "lacks one of them, run KvStore elsewhere, and call AddConnectionString in publish mode.",
                environment.Name);
        }
        else
        {
            ShareImage(publish.Model, ClusterImage.Node);
            ShareImage(publish.Model, ClusterImage.Web);
        }

        return Task.CompletedTask;
    }

    // In the manifest, the first container builds the image, and the others refer to it.
    private static void ShareImage(DistributedApplicationModel model, ClusterImage image)
    {
        var containers = model.Resources
            .Where(resource => ClusterImage.Find(model, resource.Name) == image && resource.RequiresImageBuild())
            .ToList();
        foreach (var container in containers.Skip(1))
        {
            var reference = new ContainerImageReference(containers[0]);
            container.Annotations.Remove(container.Annotations.OfType<DockerfileBuildAnnotation>().Single());
            container.Annotations.Add(new ContainerImageAnnotation { Image = reference.ValueExpression });
        }
    }

    private static async Task PublishAsync(PipelineStepContext context)
    {
        var isEnabled = context.Services.GetRequiredService<IConfiguration>().GetValue("KvStore:PublishCompose", true);
        if (!isEnabled || context.Model.Resources.OfType<IComputeEnvironmentResource>().Any())
        {
            return;
        }

        try
        {
            await ComposeFolder.WriteAsync(context);
        }
        catch
        {
            Environment.ExitCode = 1; // Aspire logs the exception, but exits with 0.
            throw;
        }
    }
}
