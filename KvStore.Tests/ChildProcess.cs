namespace KvStore.Tests;

/// <summary>Runs a program to completion and captures its output.</summary>
internal static class ChildProcess
{
    /// <summary>Runs a program with a closed standard input.</summary>
    /// <param name="environment">Variables to set in addition to those of this process.</param>
    /// <param name="folder">The working directory; null for that of this process.</param>
    /// <exception cref="TimeoutException">The program exceeded the timeout and was killed.</exception>
    public static async Task<ProcessResult> RunAsync(
        string program,
        IEnumerable<string> arguments,
        TimeSpan timeout,
        IReadOnlyDictionary<string, string>? environment = null,
        string? folder = null)
    {
        using var noInput = File.OpenNullHandle();
        var start = new ProcessStartInfo(program, arguments)
        {
            StandardInputHandle = noInput,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = folder ?? "",
        };

        // `dotnet test` passes its own MSBuild location to child processes, which must not inherit it.
        var msBuildVariables = start.Environment.Keys
            .Where(name => name.StartsWith("MSBUILD", StringComparison.OrdinalIgnoreCase))
            .ToList();
        msBuildVariables.ForEach(name => start.Environment.Remove(name));
        foreach (var (name, value) in environment ?? new Dictionary<string, string>())
        {
            start.Environment[name] = value;
        }

        // Process.RunAndCaptureTextAsync would leave the program's children running at a timeout, and drop its output.
        using var process = Process.Start(start)!;
        using var deadline = new CancellationTokenSource(timeout);
        await using var kill = deadline.Token.Register(() => process.Kill(entireProcessTree: true));

        // An orphan that the kill cannot reach may hold the pipes open.
        var (output, error) = await process.ReadAllTextAsync().WaitAsync(timeout + TimeSpan.FromSeconds(10));
        await process.WaitForExitAsync();
        return deadline.IsCancellationRequested
            ? throw new TimeoutException(
                $"{program} {string.Join(' ', start.ArgumentList)} timed out after {timeout}. Output: {output}{error}")
            : new ProcessResult(process.ExitCode, output.ReplaceLineEndings("\n"), error.ReplaceLineEndings("\n"));
    }

    /// <summary>Runs a short command, and fails the test unless it succeeds.</summary>
    public static async Task RunCheckedAsync(string program, params string[] arguments) =>
        (await RunAsync(program, arguments, Eventually.Deadline)).EnsureSuccess();
}

/// <summary>The exit code, standard output and standard error of a program.</summary>
internal sealed record ProcessResult(int ExitCode, string Output, string Error)
{
    /// <summary>Fails the test unless the exit code is 0.</summary>
    public ProcessResult EnsureSuccess()
    {
        Assert.True(ExitCode == 0, $"Exit code {ExitCode}. {Output}{Error}");
        return this;
    }

    /// <summary>Fails the test if the program has printed a stack trace.</summary>
    public void AssertNoStackTrace() => Assert.DoesNotMatch(@"\bat [\w.]+\(", Output + Error);
}
