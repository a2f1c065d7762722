using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

/// <summary>Prepares the cluster for a debugger, as described in tools/KvStore.DebugNode/README.md.</summary>
internal static class DebugProfile
{
    /// <summary>
    /// Runs the nodes and the primary endpoints from the project KvStore.DebugNode, which an IDE launches under its
    /// debugger. Call this once the cluster has all of its nodes.
    /// </summary>
    public static void RunAsProjects(this IResourceBuilder<KvStoreResource> cluster)
    {
        var builder = cluster.ApplicationBuilder;
        var directory = Path.GetFullPath("../tools/KvStore.DebugNode", builder.AppHostDirectory);
        var assembly = Path.Combine(directory, "bin", "Debug", "net11.0", "KvStore.DebugNode.dll");
        var clockFile = Path.Combine(directory, "obj", $"clock-{Guid.NewGuid():N}");
        var build = builder.AddExecutable("build", "dotnet", directory, "build", "-nodeReuse:false")
            .WithIconName("Wrench")
            .OnBeforeResourceStarted((_, start, _) =>
            {
                var lifetime = start.Services.GetRequiredService<IHostApplicationLifetime>();
                lifetime.ApplicationStopped.Register(() => File.Delete(clockFile));
                return Task.CompletedTask;
            });
        var programs = builder.Resources.OfType<ExecutableResource>()
            .Where(resource => resource is KvStoreNodeResource or KvStorePrimaryResource);
        foreach (var program in programs.ToList())
        {
            builder.CreateResourceBuilder(program)
                .WithAnnotation(new Project(Path.Combine(directory, "KvStore.DebugNode.csproj")))
                .WithProjectDefaults(new() { ExcludeLaunchProfile = true, ExcludeKestrelEndpoints = true })
                .WithArgs(context => context.Args.Remove("KvStore.Node.dll"))
                .WithLaunchToolArgs(context => context.Args.Add(assembly), ownedByLaunchConfigurationType: "project")
                .WithEnvironment("BREAKPOINT_CLOCK_FILE", clockFile)
                .WaitForCompletion(build);
        }

        // Otherwise the build would count as a slow start of the cluster, and be reported.
        builder.CreateResourceBuilder(cluster.Resource.Page).WaitForCompletion(build);
    }

    private sealed record Project(string ProjectPath) : IProjectMetadata
    {
        // If true, Aspire needs a newer kind of launch from the IDE, or else starts the process itself, without a
        // debugger. That suits only `dotnet watch`, which cannot launch a project that the AppHost does not reference.
        public bool SuppressBuild => Environment.GetEnvironmentVariable("DOTNET_WATCH") == "1";
    }
}
