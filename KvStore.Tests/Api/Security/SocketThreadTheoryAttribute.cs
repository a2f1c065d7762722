namespace KvStore.Tests.Api;

/// <summary>A theory that observes the socket threads, and is skipped on systems that have none.</summary>
public sealed class SocketThreadTheoryAttribute : TheoryAttribute
{
    public SocketThreadTheoryAttribute() => Skip = OperatingSystem.IsLinux() ? null : "Only Linux has socket threads.";
}
