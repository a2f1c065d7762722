using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Suite;

/// <summary>The results of one file of Redis's test suite, run against a new cluster.</summary>
/// <param name="File">The file's path below <c>tests/unit</c>, without its extension.</param>
/// <param name="Failures">The name and the output of each test that failed, and of an error outside any test.</param>
internal sealed partial record SuiteRun(string File, int PassedCount, List<(string Test, string Output)> Failures)
{
    // The suite gives up when one test takes this long.
    private const int TestTimeoutSeconds = 120;

    // The suite's own tags for tests that depend on Redis's internals, or that take minutes.
    private const string ExcludedTags =
        "-needs:debug -needs:pfdebug -needs:repl -needs:save -needs:config-maxmemory -slow";

    /// <summary>Runs a test file in the suite's external server mode, which selects several databases.</summary>
    /// <param name="source">The folder with Redis's source code.</param>
    /// <param name="skipped">The patterns of the tests to leave out.</param>
    public static async Task<SuiteRun> RunAsync(string source, string file, IEnumerable<string> skipped)
    {
        var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 3,
            Settings = new() { ["ALLOW_FLUSH"] = "true", ["COMMAND_TIMEOUT_MS"] = "2000" }, // Some scripts never end.
        });
        try
        {
            string[] arguments =
            [
                "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", $"{cluster.GetRedisPort("leader")}",
                "--single", $"unit/{file}", "--tags", ExcludedTags, "--timeout", $"{TestTimeoutSeconds}",
                "--clients", "1", "--durable", "--ignore-encoding", "--ignore-digest", "--no-latency",
                .. skipped.SelectMany(pattern => new[] { "--skiptest", ToRegex(pattern) }),
            ];
            using var process = Process.Start(new ProcessStartInfo(Prerequisites.FindProgram("tclsh"), arguments)
            {
                WorkingDirectory = source,
                RedirectStandardOutput = true,
                Environment = { ["TERM"] = "dumb" }, // Turns colors off.
            })!;
            var output = await process.StandardOutput.ReadToEndAsync();
            await process.WaitForExitAsync();
            return Parse(file, output);
        }
        finally
        {
            await cluster.DisposeAsync();
        }
    }

    private static string ToRegex(string pattern) =>
        $"/^{string.Join(".*", pattern.Split('*').Select(part => Regex.Escape(part).Replace("}", @"\}")))}$";

    private static SuiteRun Parse(string file, string output)
    {
        var results = Result().Matches(output);
        var failures = results
            .Where(result => result.Groups["status"].Value is "err" or "exception" or "TIMEOUT")
            .Select(result => (result.Groups["test"].Value, result.Value.TrimEnd()))
            .ToList();
        var passedCount = results.Count(result => result.Groups["status"].Value == "ok");
        if (passedCount + failures.Count == 0)
        {
            failures.Add(("no test ran", output));
        }

        return new SuiteRun(file, passedCount, failures);
    }

    // A result's details extend to the next result, or to the summary.
    [GeneratedRegex(
        @"^\[(?<status>\w+)\]: (?<test>.*?)( in tests/\S+\.tcl)?$(?s:.*?)(?=^\[[\w/ ]+\]: |^ +The End|\z)",
        RegexOptions.Multiline)]
    private static partial Regex Result();
}
