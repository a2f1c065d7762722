using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>Makes Orleans use its providers for Redis with a cluster or one of its databases.</summary>
/// <remarks>
/// Aspire.Hosting.Orleans names a provider after the resource's class. Its <c>WithOrleansProviderType</c> would make
/// this package depend on it, so the variables that it sets are corrected instead.
/// </remarks>
internal static class OrleansProviders
{
    /// <summary>Call this once the model is complete, so that the correction comes last.</summary>
    public static void UseRedis(DistributedApplicationModel model)
    {
        foreach (var resource in model.Resources.OfType<IResourceWithEnvironment>())
        {
            resource.Annotations.Add(new EnvironmentCallbackAnnotation(ReplaceProviderTypes));
        }
    }

    private static void ReplaceProviderTypes(Dictionary<string, object> variables)
    {
        foreach (var (name, value) in variables.ToList())
        {
            if (value is "KvStore" or "KvStoreDatabase"
                && name.StartsWith("Orleans__", StringComparison.Ordinal)
                && name.EndsWith("__ProviderType", StringComparison.Ordinal))
            {
                variables[name] = "Redis";
            }
        }
    }
}
