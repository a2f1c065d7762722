namespace KvStore.Tests.Api;

/// <summary>A fact that observes the socket threads, and is skipped on systems that have none.</summary>
public sealed class SocketThreadFactAttribute : FactAttribute
{
    public SocketThreadFactAttribute() => Skip = OperatingSystem.IsLinux() ? null : "Only Linux has socket threads.";
}
