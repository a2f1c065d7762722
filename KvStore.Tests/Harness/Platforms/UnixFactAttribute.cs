namespace KvStore.Tests.Harness;

/// <summary>A fact that is skipped on Windows.</summary>
public sealed class UnixFactAttribute : FactAttribute
{
    /// <param name="needs">What the test uses that is missing there.</param>
    public UnixFactAttribute(string needs) =>
        Skip = OperatingSystem.IsWindows() ? $"Needs Linux or macOS for {needs}." : null;
}
