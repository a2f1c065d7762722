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

    /// <summary>Reads the settings. An invalid value records an error.</summary>
    /// <param name="heapShare">
    /// The default of <c>CLIENT_MEMORY_MB</c>, up to 1 GiB, as a fraction of what the managed heap may use. That is
    /// three quarters of a container's limit, or else the machine's memory.
    /// </param>
    public static ConnectionOptions Read(SettingsReader settings, double heapShare)
    {
        var heapMb = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes >> 20;
        var defaultMb = (int)Math.Clamp(heapMb * heapShare, MinMb, MaxDefaultMb);
        return new(
            settings.GetBytes(MemoryBudget.Setting) ?? (long)defaultMb << 20,
            TimeSpan.FromMilliseconds(settings.GetInteger(Admission.TimeoutSetting) ?? 30_000),
            settings.GetInteger("TCP_KEEPALIVE_SECONDS") ?? TcpKeepAlive.DefaultSeconds,
            UsesRuntimeSockets: settings.GetString("SOCKETS") == "runtime" || !OperatingSystem.IsLinux());
    }
}
