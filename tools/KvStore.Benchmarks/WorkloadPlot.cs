using ScottPlot;
using ScottPlot.TickGenerators;

namespace KvStore.Benchmarks;

/// <summary>Plots each system's throughput as a ratio to that of Redis, with one line per workload.</summary>
internal static class WorkloadPlot
{
    private const int WidthPx = 1400;
    private const int RowHeightPx = 24;
    private const int MarginsPx = 220;
    private const int LabelFontSize = 17;

    private static readonly double[] RatioTicks = [0.0001, 0.001, 0.01, 0.03, 0.1, 0.2, 0.5, 1, 2, 5, 10, 100];

    // A colorblind-safe palette. KvStore has the first color.
    private static readonly string[] Palette = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#8a8a8a"];

    /// <summary>Saves the plot as PNG. Redis must have a throughput in at least one of the results.</summary>
    public static void Save(string title, List<WorkloadSystem> systems, List<WorkloadResult> results, string path)
    {
        using var plot = new Plot();
        plot.Add.VerticalLine(0, width: 1.5f, Colors.Gray);

        var clusters = systems.Select(system => system.Cluster).Distinct().ToList();
        foreach (var system in systems.Where(system => system.Role != SystemRole.Redis))
        {
            var points = AddPoints(plot, results, system.Name, result =>
                result.Cells.Find(cell => cell.System == system)?.Throughput / result.GetThroughput(SystemRole.Redis));
            points.Color = Color.FromHex(Palette[clusters.IndexOf(system.Cluster)]);
            points.MarkerSize = system.Role == SystemRole.KvStore ? 16 : 11;
            points.MarkerShape = system switch
            {
                { Role: SystemRole.KvStore } => MarkerShape.FilledCircle,
                { Role: SystemRole.Reader } => MarkerShape.OpenCircle,
                { Wait.IsPipelined: false } => MarkerShape.OpenSquare,
                { Wait: not null } => MarkerShape.OpenDiamond,
                _ => MarkerShape.FilledDiamond,
            };
        }

        ConfigureAxes(plot, results);
        plot.Font.Set("DejaVu Sans");
        plot.Title(title, size: 20);
        plot.XLabel($"Ratio to {systems.Find(system => system.Role == SystemRole.Redis)!.Name}", size: 18);
        plot.Legend.FontSize = LabelFontSize;
        plot.ShowLegend(Edge.Right);
        plot.SavePng(path, WidthPx, MarginsPx + (RowHeightPx * results.Count));
    }

    // The first workload is at the top.
    private static ScottPlot.Plottables.Scatter AddPoints(
        Plot plot, List<WorkloadResult> results, string legend, Func<WorkloadResult, double?> getRatio)
    {
        var coordinates = new List<Coordinates>();
        foreach (var (row, result) in results.Index())
        {
            if (getRatio(result) is { } ratio)
            {
                coordinates.Add(new Coordinates(Math.Log10(ratio), -row));
            }
        }

        var points = plot.Add.ScatterPoints(coordinates);
        points.MarkerLineWidth = 2;
        points.LegendText = legend;
        points.IsVisible = coordinates.Count > 0;
        return points;
    }

    private static void ConfigureAxes(Plot plot, List<WorkloadResult> results)
    {
        plot.Axes.AutoScale();
        var limits = plot.Axes.GetLimits();
        plot.Axes.SetLimits(Math.Min(limits.Left, -0.4), Math.Max(limits.Right, 0.4), 0.4 - results.Count, 0.6);
        plot.Axes.Bottom.TickGenerator =
            new NumericManual([.. RatioTicks.Select(Math.Log10)], [.. RatioTicks.Select(ratio => $"{ratio:0.####}")]);
        plot.Axes.Left.TickGenerator = new NumericManual(
            [.. results.Select((_, row) => (double)-row)], [.. results.Select(result => result.Workload.Title)]);
        plot.Axes.Bottom.TickLabelStyle.FontSize = LabelFontSize;
        plot.Axes.Left.TickLabelStyle.FontSize = LabelFontSize;
    }
}
