namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Runs a script from this folder. The script connects to the primary endpoint in <c>KVSTORE_URL</c>, or else to the
/// sentinels in <c>KVSTORE_NODES</c>, and exits with 0 on success.
/// </summary>
internal static class ExternalScript
{
    private const string UrlVariable = "KVSTORE_URL";
    private const string NodesVariable = "KVSTORE_NODES";

    private static readonly TimeSpan OutputTimeout = TimeSpan.FromMinutes(2);

    /// <summary>
    /// Returns a scenario for each script, by file name. Such a script prints <c>ready</c> after its first half, waits
    /// for its standard input to close, and runs its second half.
    /// </summary>
    public static Dictionary<string, LibraryScenario> CreateScenarios(IEnumerable<string> files) =>
        files.ToDictionary(file => file, file => (LibraryScenario)(target => RunAsync(file, target)));

    /// <summary>Runs a script until it exits, and fails the test unless it succeeds.</summary>
    /// <param name="file">The script's path, relative to this folder.</param>
    /// <param name="url">The server, such as <c>redis://127.0.0.1:6390</c>.</param>
    /// <returns>The script's standard output and standard error.</returns>
    /// <exception cref="TimeoutException">The script exceeded the timeout and was killed.</exception>
    public static async Task<string> RunToEndAsync(
        string file, IEnumerable<string> arguments, string url, TimeSpan timeout)
    {
        using var process = Start(file, arguments, UrlVariable, url);
        process.StandardInput.Close();
        var output = process.StandardOutput.ReadToEndAsync();
        try
        {
            await process.WaitForExitAsync().WaitAsync(timeout);
        }
        catch (TimeoutException e)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"{file} timed out. Output:\n{await output}", e);
        }

        Assert.True(process.ExitCode == 0, $"{file} exited with {process.ExitCode}. Output:\n{await output}");
        return await output;
    }

    // Runs the script's first half, and returns a function that runs the second.
    private static async Task<Func<Task>> RunAsync(string file, RedisTarget target)
    {
        var process = target.IsPrimaryEndpoint
            ? Start(file, arguments: [], UrlVariable, $"redis://{target.Cluster.Primary.RedisAddress}")
            : Start(file, arguments: [], NodesVariable, string.Join(',', target.NodeAddresses));
        var output = new StringBuilder();
        await ReadUntilAsync("ready");

        return async () =>
        {
            using (process)
            {
                process.StandardInput.Close();
                await ReadUntilAsync(lastLine: null);
                await process.WaitForExitAsync();
                Assert.True(process.ExitCode == 0, $"{file} exited with {process.ExitCode}. Output:\n{output}");
            }
        };

        // A null line stands for the end of the output.
        async Task ReadUntilAsync(string? lastLine)
        {
            try
            {
                string? line;
                while ((line = await process.StandardOutput.ReadLineAsync().WaitAsync(OutputTimeout)) != lastLine)
                {
                    Assert.True(line is not null, $"{file} exited early. Output:\n{output}");
                    output.AppendLine(line);
                }
            }
            catch (TimeoutException e)
            {
                process.Kill(entireProcessTree: true);
                throw new TimeoutException($"{file} timed out. Output:\n{output}", e);
            }
        }
    }

    private static Process Start(string file, IEnumerable<string> arguments, string variable, string addresses)
    {
        string[] interpreter = Path.GetExtension(file) switch
        {
            ".py" => ["/usr/bin/python3"], // The system's Python, which can import the distribution's packages.
            ".php" => ["php"],
            ".rb" => ["ruby"],
            ".go" => ["env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", "go", "run"],
            _ => ["node"],
        };

        // The shell merges standard error into standard output.
        string[] shellArguments = ["-c", "exec \"$0\" \"$@\" 2>&1", .. interpreter, file, .. arguments];
        return Process.Start(new ProcessStartInfo("/bin/sh", shellArguments)
        {
            WorkingDirectory = Repository.GetPath("KvStore.SystemTests", "Libraries"),
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment =
            {
                [variable] = addresses,
                ["NODE_PATH"] = Prerequisites.NodeModules,
                ["PYTHONDONTWRITEBYTECODE"] = "1",
            },
        })!;
    }
}
