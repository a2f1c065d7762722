namespace KvStore.Tests.Hosting;

/// <summary>Inspects an application model without starting it.</summary>
internal static class ApplicationModelExtensions
{
    /// <summary>Returns a resource's environment variables, with parameters and endpoints unresolved.</summary>
    public static async Task<Dictionary<string, object>> GetEnvironmentAsync(
        this IDistributedApplicationBuilder builder, IResource resource)
    {
        var context = new EnvironmentCallbackContext(builder.ExecutionContext, resource);

        // Aspire's own callbacks need the services of a running application.
        var annotations = resource.Annotations.OfType<EnvironmentCallbackAnnotation>()
            .Where(annotation => annotation.Callback.Method.DeclaringType?.FullName?.Contains("Otlp") != true);
        foreach (var annotation in annotations)
        {
            await annotation.Callback(context);
        }

        return context.EnvironmentVariables;
    }
}
