using KvStore.Client;

namespace KvStore.Transport;

/// <summary>Reads the settings that a node and a proxy have in common.</summary>
public static class ServerSettings
{
    /// <summary>Returns an integer setting. An invalid value records an error.</summary>
    /// <param name="description">What the number means, for the error message.</param>
    public static int GetInteger(
        this SettingsReader settings, string name, int min, int max, int defaultValue, string description)
    {
        var number = settings.GetNumber(name, min, max, defaultValue, description);
        if (number != Math.Floor(number))
        {
            settings.AddError(name, $"an integer: {description}");
        }

        return (int)number;
    }

    /// <summary>Reads <c>SOCKETS</c>, and returns whether the runtime's sockets replace the epoll transport.</summary>
    public static bool GetUsesRuntimeSockets(this SettingsReader settings)
    {
        var sockets = settings.GetString("SOCKETS");
        if (sockets is not (null or "runtime"))
        {
            settings.AddError("SOCKETS", "'runtime' for the .NET runtime's sockets, or no value for epoll");
        }

        return sockets == "runtime" || !OperatingSystem.IsLinux();
    }

    /// <summary>Reads <c>CLIENT_MEMORY_MB</c>, and returns the limit of the <see cref="MemoryBudget"/>.</summary>
    /// <param name="heapShare">
    /// The default, up to 1 GiB, as a fraction of what the managed heap may use. That is three quarters of a
    /// container's limit, or else the machine's memory.
    /// </param>
    public static long GetClientMemoryBytes(this SettingsReader settings, double heapShare)
    {
        const int MinMb = 1;
        const int MaxDefaultMb = 1 << 10;
        const int MaxMb = 1 << 20;
        var heapMb = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes >> 20;
        var defaultMb = (int)Math.Clamp(heapMb * heapShare, MinMb, MaxDefaultMb);
        var mb = settings.GetInteger(MemoryBudget.Setting, MinMb, MaxMb, defaultMb, "the memory for clients in MiB");
        return (long)mb << 20;
    }

    /// <summary>Reads <c>LOGIN_TIMEOUT_MS</c>.</summary>
    public static TimeSpan GetLoginTimeout(this SettingsReader settings) => TimeSpan.FromMilliseconds(
        settings.GetInteger(Admission.TimeoutSetting, 100, 3_600_000, 30_000, "how long a client may take to log in"));

    /// <summary>Reads <c>TCP_KEEPALIVE_SECONDS</c>.</summary>
    public static int GetKeepAliveSeconds(this SettingsReader settings) => settings.GetInteger(
        "TCP_KEEPALIVE_SECONDS",
        min: 0,
        int.MaxValue,
        TcpKeepAlive.DefaultSeconds,
        "the silence after which a client's connection is probed, or 0 for never");

    /// <summary>
    /// Returns what nodes and proxies present to a node: the secret, or else the password in Base64, or else null.
    /// </summary>
    public static string? CreatePeerToken(string? clusterSecret, string? password) =>
        clusterSecret ?? (password is null ? null : Convert.ToBase64String(Encoding.UTF8.GetBytes(password)));

    /// <summary>Records an error if <c>ASPNETCORE_URLS</c> is not a list of HTTP addresses.</summary>
    public static void ValidateUrls(this SettingsReader settings)
    {
        if (settings.GetString(WebHostDefaults.ServerUrlsKey) is { } urls && !urls.Split(';').All(IsBindingAddress))
        {
            settings.AddError(
                WebHostDefaults.ServerUrlsKey, "addresses without quotes, as in ASPNETCORE_URLS=http://localhost:8000");
        }
    }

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
