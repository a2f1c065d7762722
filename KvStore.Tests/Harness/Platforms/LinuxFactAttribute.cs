namespace KvStore.Tests.Harness;

/// <summary>A fact that is skipped on every system but Linux.</summary>
public sealed class LinuxFactAttribute : FactAttribute
{
    /// <param name="needs">What the test uses that is missing there.</param>
    public LinuxFactAttribute(string needs) =>
        Skip = OperatingSystem.IsLinux() ? null : $"Needs Linux for {needs}.";
}
