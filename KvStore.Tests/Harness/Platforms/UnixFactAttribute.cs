using System.Runtime.CompilerServices;

namespace KvStore.Tests.Harness;

/// <summary>A fact that is skipped on Windows.</summary>
public sealed class UnixFactAttribute : FactAttribute
{
    /// <param name="needs">What the test uses that is missing there.</param>
    /// <param name="sourceFilePath">Supplied by the compiler.</param>
    /// <param name="sourceLineNumber">Supplied by the compiler.</param>
    public UnixFactAttribute(
        string needs, [CallerFilePath] string? sourceFilePath = null, [CallerLineNumber] int sourceLineNumber = -1)
        : base(sourceFilePath, sourceLineNumber) =>
        Skip = OperatingSystem.IsWindows() ? $"Needs Linux or macOS for {needs}." : null;
}
