using KvStore.Analysis.Common;
using Spectre.Console;

namespace KvStore.Analysis.Bench;

/// <summary>Rounds on the console.</summary>
internal static class BenchTables
{
    private static readonly (string Name, string Format, Func<Measurement, double> Of)[] Columns =
    [
        ("per second", "N0", turn => turn.PerSecond),
        ("median ms", "0.00", turn => turn.MedianMs),
        ("p99 ms", "0.00", turn => turn.P99Ms),
        ("errors", "N0", turn => turn.Errors),
        ("leader", "0.0", turn => turn.LeaderUs),
        ("followers", "0.0", turn => turn.FollowersUs),
        ("client", "0.0", turn => turn.ClientUs),
    ];

    /// <summary>
    /// Writes a table of each contender's medians, with its throughput as a multiple of the first one's.
    /// </summary>
    public static void Write(IAnsiConsole console, string title, IReadOnlyList<BenchResult> results)
    {
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title(title)
            .Caption("leader, followers, client: µs of CPU for an operation");
        table.AddColumn("");
        table.AddColumns([.. Columns.Select(column => new TableColumn(column.Name).RightAligned().NoWrap())]);
        table.AddColumn(new TableColumn($"times {results[0].Name}").RightAligned().NoWrap());
        foreach (var result in results)
        {
            var ratio = SampleStatistics.Of(
                result.Rounds.Zip(results[0].Rounds, (one, first) => one.PerSecond / first.PerSecond));
            table.AddRow([
                result.Name,
                .. Columns.Select(column =>
                    result.Median(column.Of).ToString(column.Format, CultureInfo.InvariantCulture)),
                $"{ratio.Median:0.00} ({ratio.Min:0.00} to {ratio.Max:0.00})",
            ]);
        }

        console.Write(table);
        foreach (var result in results.Where(result => result.Rounds.Exists(turn => turn.Errors > 0)))
        {
            console.WriteLine(
                $"{result.Name}'s first error: {result.Rounds.First(turn => turn.Errors > 0).FirstError}");
        }
    }
}
