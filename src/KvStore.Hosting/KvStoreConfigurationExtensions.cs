using KvStore.Client;
using Microsoft.Extensions.Configuration;

namespace Aspire.Hosting;

/// <summary>Reads values from the AppHost's configuration as a node reads its own.</summary>
public static class KvStoreConfigurationExtensions
{
    /// <summary>Returns a setting of the nodes in its normal spelling, or null if it is unset or empty.</summary>
    /// <remarks>Its names in other images, such as <c>VALKEY_PASSWORD</c>, are taken to be another store's.</remarks>
    /// <param name="configuration">The AppHost's configuration, which includes its environment.</param>
    /// <param name="name">Such as <c>REDIS_PASSWORD</c>. A secret can also be in the file <c>NAME_FILE</c>.</param>
    /// <exception cref="DistributedApplicationException">The value is invalid.</exception>
    public static string? GetKvStoreSetting(this IConfiguration configuration, string name)
    {
        var settings = new SettingsReader(
            variable => variable.StartsWith(name, StringComparison.OrdinalIgnoreCase) ? configuration[variable] : null);
        var value = settings.GetString(name);
        return settings.Errors is [var error, ..] ? throw new DistributedApplicationException(error) : value;
    }
}
