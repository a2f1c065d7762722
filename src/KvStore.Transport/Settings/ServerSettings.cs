using KvStore.Client;

namespace KvStore.Transport;

/// <summary>Reads the settings that the servers have in common.</summary>
public static class ServerSettings
{
    /// <summary>Validates each of a program's settings on its own, and returns a reader that has the errors.</summary>
    /// <param name="configuration">Receives the normal spellings, because the telemetry reads it directly.</param>
    public static SettingsReader Open(IConfiguration configuration, Servers server)
    {
        ForeignVariables.AdoptJsonSpellings(configuration);
        var settings = new SettingsReader(name => configuration[name]);
        foreach (var setting in Settings.All.Where(setting => setting.ReadBy.HasFlag(server)))
        {
            var value = settings.GetString(setting.Name);
            if (!setting.IsSecret && (value ?? configuration[setting.Name]) is not null)
            {
                configuration[setting.Name] = value ?? "";
            }
        }

        if (settings.GetString(WebHostDefaults.ServerUrlsKey) is { } urls && !urls.Split(';').All(IsBindingAddress))
        {
            settings.AddError(
                WebHostDefaults.ServerUrlsKey, "addresses without quotes, as in ASPNETCORE_URLS=http://localhost:8000");
        }

        ForeignVariables.Validate(configuration, settings, server);
        return settings;
    }

    /// <summary>
    /// Returns what nodes and proxies present to a node: the secret, or else the password in Base64, or else null.
    /// </summary>
    public static string? CreatePeerToken(string? clusterSecret, string? password) =>
        clusterSecret ?? (password is null ? null : Convert.ToBase64String(Encoding.UTF8.GetBytes(password)));

    private static bool IsBindingAddress(string text)
    {
        try
        {
            return text.Length == 0 || BindingAddress.Parse(text).Scheme is "http" or "https";
        }
        catch (FormatException)
        {
            return false;
        }
    }
}
