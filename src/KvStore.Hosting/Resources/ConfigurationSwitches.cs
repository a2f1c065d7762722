using Aspire.Hosting;
using KvStore.Client;
using Microsoft.Extensions.Configuration;

namespace KvStore.Hosting;

/// <summary>Reads the package's switches from the AppHost's configuration, as a node reads its own.</summary>
internal static class ConfigurationSwitches
{
    /// <summary>Returns a switch, or null if it is unset or empty.</summary>
    /// <exception cref="DistributedApplicationException">The value is invalid.</exception>
    public static bool? GetSwitch(this IConfiguration configuration, string key) => configuration[key] is [_, ..] text
        ? ValueParser.ParseSwitch(text)
            ?? throw new DistributedApplicationException($"{key} is '{text}', but must be true or false.")
        : null;
}
