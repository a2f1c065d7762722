using KvStore.Client;

namespace KvStore.Transport;

/// <summary>The settings for clients' connections, which a node and a proxy have in common.</summary>
/// <param name="ClientMemoryBytes"><c>CLIENT_MEMORY_MB</c>: the limit of the <see cref="MemoryBudget"/>.</param>
/// <param name="LoginTimeout"><c>LOGIN_TIMEOUT_MS</c>: how long a connection may take to authenticate.</param>
/// <param name="KeepAliveSeconds"><c>TCP_KEEPALIVE_SECONDS</c>: the initial <see cref="TcpKeepAlive.Seconds"/>.</param>
/// <param name="UsesRuntimeSockets">
/// <c>SOCKETS=runtime</c>: whether the .NET runtime's sockets replace the epoll transport. They always do on systems
/// other than Linux.
/// </param>
public sealed record ConnectionOptions(
    long ClientMemoryBytes, TimeSpan LoginTimeout, int KeepAliveSeconds, bool UsesRuntimeSockets)
{
    private const int MinMb = 1;
    private const int MaxDefaultMb = 1 << 10;
    private const int MaxMb = 1 << 20;

    /// <summary>Reads the settings. An invalid value records an error.</summary>
    /// <param name="heapShare">
    /// The default of <c>CLIENT_MEMORY_MB</c>, up to 1 GiB, as a fraction of what the managed heap may use. That is
    /// three quarters of a container's limit, or else the machine's memory.
    /// </param>
    public static ConnectionOptions Read(SettingsReader settings, double heapShare)
    {
        var heapMb = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes >> 20;
        var defaultMb = (int)Math.Clamp(heapMb * heapShare, MinMb, MaxDefaultMb);
        long mb = settings.GetInteger(MemoryBudget.Setting, MinMb, MaxMb, defaultMb, "the memory for clients in MiB");
        var loginTimeoutMs = settings.GetInteger(
            Admission.TimeoutSetting, 100, 3_600_000, 30_000, "how long a client may take to log in");
        var keepAliveSeconds = settings.GetInteger(
            "TCP_KEEPALIVE_SECONDS",
            min: 0,
            int.MaxValue,
            TcpKeepAlive.DefaultSeconds,
            "the silence after which a client's connection is probed, or 0 for never");
        var sockets = settings.GetString("SOCKETS");
        if (sockets is not (null or "runtime"))
        {
            settings.AddError("SOCKETS", "'runtime' for the .NET runtime's sockets, or no value for epoll");
        }

        var usesRuntimeSockets = sockets == "runtime" || !OperatingSystem.IsLinux();
        return new(mb << 20, TimeSpan.FromMilliseconds(loginTimeoutMs), keepAliveSeconds, usesRuntimeSockets);
    }
}
