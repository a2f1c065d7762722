using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Configuration;

namespace KvStore.Hosting;

/// <summary>Keeps the cluster of a test away from the developer's data, backups and running cluster.</summary>
/// <remarks>Tests run the same AppHost as the developer does, and usually flush the store.</remarks>
internal static class TestIsolation
{
    /// <summary>The configuration key that turns the isolation on or off.</summary>
    public const string Key = "KvStore:Isolated";

    /// <summary>Returns whether the clusters of an application are isolated. By default, those of tests are.</summary>
    /// <remarks>
    /// Aspire has no flag for tests. Random ports are no sign of one either, because a test may turn them off.
    /// </remarks>
    public static bool IsEnabled(IDistributedApplicationBuilder builder)
    {
        var isTest = AppDomain.CurrentDomain.GetAssemblies()
            .Any(assembly => assembly.GetName().Name == "Aspire.Hosting.Testing");
        return builder.ExecutionContext.IsRunMode && builder.Configuration.GetValue(Key, isTest);
    }

    /// <summary>Sends a node's backups, if it makes any, to the cluster's temporary directory.</summary>
    /// <remarks>Among the developer's backups, they would be the latest point to restore.</remarks>
    public static void RedirectBackups(KvStoreResource cluster, Dictionary<string, object> variables)
    {
        // The empty value overrides a variable that the node would inherit from the test's environment.
        var hasBackups = variables.GetValueOrDefault(KvStoreBackupExtensions.UrlSetting) is not (null or "");
        variables[KvStoreBackupExtensions.UrlSetting] = hasBackups ? Path.Combine(cluster.DataPath, "backups") : "";
    }
}
