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
        return builder.ExecutionContext.IsRunMode && (builder.Configuration.GetSwitch(Key) ?? isTest);
    }

    /// <summary>Keeps the nodes' data and backups in the temporary directory, however they were configured.</summary>
    /// <remarks>Call this once the model is complete, so that it has the last word.</remarks>
    public static void RedirectFiles(KvStoreResource cluster)
    {
        foreach (var node in cluster.Shards.SelectMany(shard => shard.AllNodes))
        {
            node.Annotations.Add(new EnvironmentCallbackAnnotation(variables => Redirect(node, variables)));
        }
    }

    // Among the developer's backups, those of a test would be the latest point to restore.
    private static void Redirect(KvStoreNodeResource node, Dictionary<string, object> variables)
    {
        variables["DATA_DIR"] = node.DataPath;

        // The empty value overrides a variable that the node would inherit from the test's environment.
        var hasBackups = variables.GetValueOrDefault(KvStoreBackupExtensions.UrlSetting) is not (null or "");
        variables[KvStoreBackupExtensions.UrlSetting] =
            hasBackups ? Path.Combine(node.Cluster.Root.DataPath, "backups") : "";

        // A node would not start until the storage account had been provisioned.
        variables.Remove(KvStoreBackupExtensions.AzureConnectionSetting);
    }
}
