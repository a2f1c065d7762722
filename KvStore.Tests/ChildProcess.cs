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
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardInput = true,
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

        var output = new StringBuilder();
        var error = new StringBuilder();
        using var process = new Process { StartInfo = start };
        process.OutputDataReceived += (_, line) => AppendLine(output, line.Data);
        process.ErrorDataReceived += (_, line) => AppendLine(error, line.Data);
        process.Start();
        process.StandardInput.Close();
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        try
        {
            using var deadline = new CancellationTokenSource(timeout);
            await process.WaitForExitAsync(deadline.Token);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException(
                $"{program} {string.Join(' ', start.ArgumentList)} timed out after {timeout}. Output: {output}{error}");
        }

        return new ProcessResult(process.ExitCode, output.ToString(), error.ToString());
    }

    /// <summary>Runs a short command, and fails the test unless it succeeds.</summary>
    public static async Task RunCheckedAsync(string program, params string[] arguments) =>
        (await RunAsync(program, arguments, Eventually.Deadline)).EnsureSuccess();

    private static void AppendLine(StringBuilder text, string? line)
    {
        if (line is not null)
        {
            text.Append(line).Append('\n');
        }
    }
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
}
