namespace KvStore.Tests.Harness;

/// <summary>A theory that is skipped on every system but Linux.</summary>
public sealed class LinuxTheoryAttribute : TheoryAttribute
{
    /// <param name="needs">What the test uses that is missing there.</param>
    public LinuxTheoryAttribute(string needs) =>
        Skip = OperatingSystem.IsLinux() ? null : $"Needs Linux for {needs}.";
}
