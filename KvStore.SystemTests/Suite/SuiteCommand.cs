namespace KvStore.SystemTests.Suite;

/// <summary>
/// The <c>suite</c> command: runs Redis's own tests against a cluster, compares the failures with
/// <c>expected-failures.txt</c>, and prints the totals for <c>docs/reference/commands.md</c>.
/// </summary>
internal static class SuiteCommand
{
    public const string Arguments = "REDIS-SOURCE-FOLDER [TEST-FILE...]";

    private const int MaxOutputLength = 600;

    // The test files that cover what applications use and can run on an external server, by row of the table.
    // The tracking tests are left out: one late invalidation shifts the replies that all later tests read.
    private static readonly string[][] Rows =
    [
        ["type/string", "type/incr", "keyspace", "expire", "scan"],
        ["type/hash", "type/list", "type/set", "type/zset", "sort"],
        ["type/stream", "type/stream-cgroups"],
        ["bitops", "bitfield", "geo", "hyperloglog"],
        ["scripting", "functions", "multi"],
        ["pubsub"],
        ["dump", "protocol", "quit", "other"],
    ];

    /// <returns>The exit code: 0 if every failure is expected.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        var allFiles = Rows.SelectMany(row => row).ToArray();
        if (args is not [var source, .. var files]
            || !File.Exists(Path.Combine(source, "tests", "test_helper.tcl"))
            || files.Except(allFiles).Any())
        {
            Console.Error.WriteLine($"Usage: suite {Arguments}, where the files are: {string.Join(' ', allFiles)}");
            return 1;
        }

        var expected = new TestList("expected-failures.txt");
        var skipped = new TestList("skipped-tests.txt");
        var runs = new List<SuiteRun>();
        var unexpectedCount = 0;
        foreach (var file in files.Length > 0 ? files : allFiles)
        {
            var start = Stopwatch.GetTimestamp();
            var run = await SuiteRun.RunAsync(source, file, skipped.GetPatterns(file));
            runs.Add(run);
            Console.WriteLine($"{file}: {FormatCounts([run])} in {Stopwatch.GetElapsedTime(start).TotalSeconds:0} s");
            unexpectedCount += ReportDeviations(run, expected);
        }

        PrintTable(runs, expected);
        Console.WriteLine($"{FormatCounts(runs)} tests passed, and {unexpectedCount} failed unexpectedly.");
        return unexpectedCount == 0 ? 0 : 1;
    }

    /// <returns>The number of unexpected failures.</returns>
    private static int ReportDeviations(SuiteRun run, TestList expected)
    {
        // This is not an error, because some tests fail only if a reply takes too long.
        foreach (var pattern in expected.GetPatterns(run.File))
        {
            if (!run.Failures.Exists(failure => TestList.Matches(pattern, failure.Test)))
            {
                Console.WriteLine($"  Listed as a failure, but did not fail: {pattern}");
            }
        }

        var unexpected = run.Failures.FindAll(failure => expected.FindReason(run.File, failure.Test) is null);
        foreach (var (_, output) in unexpected)
        {
            Console.WriteLine($"  {output[..Math.Min(output.Length, MaxOutputLength)].ReplaceLineEndings("\n    ")}");
        }

        return unexpected.Count;
    }

    private static void PrintTable(List<SuiteRun> allRuns, TestList expected)
    {
        Console.WriteLine();
        Console.WriteLine("| Test files | Passed | Failures |");
        Console.WriteLine("|---|---|---|");
        foreach (var runs in Rows.Select(row => allRuns.FindAll(run => row.Contains(run.File))))
        {
            if (runs.Count > 0)
            {
                var reasons = runs
                    .SelectMany(run => run.Failures, (run, failure) => expected.FindReason(run.File, failure.Test))
                    .CountBy(reason => reason ?? "unexpected")
                    .OrderByDescending(reason => reason.Value)
                    .Select(reason => $"{reason.Key} ({reason.Value})");
                var names = string.Join(", ", runs.Select(run => Path.GetFileName(run.File)));
                Console.WriteLine($"| {names} | {FormatCounts(runs)} | {string.Join(", ", reasons)} |");
            }
        }

        Console.WriteLine();
    }

    private static string FormatCounts(List<SuiteRun> runs) =>
        $"{runs.Sum(run => run.PassedCount)} of {runs.Sum(run => run.PassedCount + run.Failures.Count)}";
}
