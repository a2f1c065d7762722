using KvStore.Analysis.Common;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>Prints benchmark results as console tables.</summary>
internal static class BenchTables
{
    private static readonly (string Header, string Format, Func<Measurement, double> GetValue)[] Columns =
    [
        ("ops/s", "N0", round => round.Throughput),
        ("median ms", "0.00", round => round.MedianMs),
        ("p99 ms", "0.00", round => round.P99Ms),
        ("errors", "N0", round => round.Errors),
        ("leader", "0.0", round => round.Usage.LeaderCpuUs),
        ("followers", "0.0", round => round.Usage.FollowersCpuUs),
        ("client", "0.0", round => round.ClientCpuUs),
    ];

    /// <summary>Prints each target's medians over all rounds, and its throughput relative to the first.</summary>
    public static void Write(IAnsiConsole console, string title, IReadOnlyList<BenchResult> results)
    {
        var baseline = results[0];
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title(title)
            .Caption("leader, followers, client: CPU time per operation, in µs");
        table.AddColumn("");
        table.AddColumns([.. Columns.Select(column => CreateNumericColumn(column.Header))]);
        table.AddColumn(CreateNumericColumn($"vs. {baseline.Name}"));
        foreach (var result in results)
        {
            var medians = Columns.Select(
                column => result.Median(column.GetValue).ToString(column.Format, CultureInfo.InvariantCulture));
            var ratios = result.Rounds.Zip(baseline.Rounds, (round, first) => round.Throughput / first.Throughput);
            table.AddRow([result.Name, .. medians, SampleStatistics.FormatRange(ratios)]);
        }

        console.Write(table);
        foreach (var result in results)
        {
            if (result.Rounds.Find(round => round.Errors > 0) is { } failedRound)
            {
                console.WriteLine($"First error from {result.Name}: {failedRound.FirstError}");
            }
        }
    }

    private static TableColumn CreateNumericColumn(string header) => new TableColumn(header).RightAligned().NoWrap();
}
