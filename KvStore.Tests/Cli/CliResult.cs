using System.Text.Json;

namespace KvStore.Tests.Cli;

/// <summary>The exit code, standard output and standard error of one run of <c>kvstore</c>.</summary>
internal sealed record CliResult(int ExitCode, string Output, string Error)
{
    /// <summary>The standard output parsed as JSON.</summary>
    public JsonElement Json => JsonSerializer.Deserialize<JsonElement>(Output);

    /// <summary>Asserts the exit code, and that the tool did not run into an unexpected exception.</summary>
    public CliResult AssertExitCode(int expected)
    {
        Assert.True(ExitCode == expected, $"Expected exit code {expected}, but got {this}");
        Assert.DoesNotContain("Exception", Error, StringComparison.Ordinal);
        return this;
    }

    public CliResult AssertSuccess() => AssertExitCode(0);

    /// <summary>Asserts the exit code, a message on standard error, and an empty standard output.</summary>
    public void AssertError(int expectedExitCode, string expectedText)
    {
        AssertExitCode(expectedExitCode);
        Assert.Contains(expectedText, Error, StringComparison.Ordinal);
        Assert.Empty(Output);
    }

    public override string ToString() => $"exit code {ExitCode}\nstdout:\n{Output}\nstderr:\n{Error}";
}
