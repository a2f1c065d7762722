namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Runs a script from this folder as a <see cref="LibraryScenario"/>. The script prints <c>ready</c> after its first
/// half, waits for its standard input to close, runs its second half, and exits with 0 on success. It connects to
/// the primary endpoint in <c>KVSTORE_URL</c>, or else to the sentinels in <c>KVSTORE_NODES</c>.
/// </summary>
internal static class ExternalScript
{
    private static readonly TimeSpan OutputTimeout = TimeSpan.FromMinutes(2);

    /// <summary>Returns a scenario for each script, by file name.</summary>
    public static Dictionary<string, LibraryScenario> CreateScenarios(IEnumerable<string> files) =>
        files.ToDictionary(file => file, file => (LibraryScenario)(target => RunAsync(file, target)));

    // Runs the script's first half, and returns a function that runs the second.
    private static async Task<Func<Task>> RunAsync(string file, RedisTarget target)
    {
        var process = Start(file, target);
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

    private static Process Start(string file, RedisTarget target)
    {
        var interpreter = Path.GetExtension(file) switch
        {
            ".py" => "/usr/bin/python3", // The system's Python, which can import the distribution's packages.
            ".php" => "php",
            ".rb" => "ruby",
            _ => "node",
        };
        var (variable, addresses) = target.IsPrimaryEndpoint
            ? ("KVSTORE_URL", $"redis://{target.Cluster.Primary.RedisAddress}")
            : ("KVSTORE_NODES", string.Join(',', target.NodeAddresses));

        // The shell merges standard error into standard output.
        return Process.Start(new ProcessStartInfo("/bin/sh", ["-c", "exec \"$0\" \"$@\" 2>&1", interpreter, file])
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
