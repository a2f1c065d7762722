using ScottPlot;
using ScottPlot.TickGenerators;

namespace KvStore.Benchmarks;

/// <summary>Plots each system's throughput as a ratio to that of Redis, with KvStore's worst ratio first.</summary>
/// <param name="comparesSizes">Whether the results are pairs of a small and a large input, which share a line.</param>
internal sealed class WorkloadPlot(List<WorkloadSystem> systems, bool comparesSizes)
{
    private const int WidthPx = 1500;
    private const int LineHeightPx = 26;
    private const int MarginsPx = 220;
    private const string FontName = "DejaVu Sans";
    private const int FontSize = 18;
    private const int MaxLinesInOneColumn = 45;

    private static readonly double[] RatioTicks = [0.0001, 0.001, 0.01, 0.03, 0.1, 0.2, 0.5, 1, 2, 5, 10, 100];
    private static readonly double[] SparseRatioTicks = [0.0001, 0.001, 0.01, 0.1, 0.3, 1, 3, 10, 100];

    // A colorblind-safe palette. KvStore has the first color.
    private static readonly string[] Palette =
        ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#8a8a8a", "#56b4e9", "#000000"];

    private readonly List<WorkloadSystem> _plotted =
        systems.FindAll(system => system.Role is not (SystemRole.Redis or SystemRole.Etcd));

    /// <summary>Saves the plot as PNG. At least one of the results must have a ratio.</summary>
    public void Save(string title, List<WorkloadResult> results, string path)
    {
        var lines = results.Chunk(comparesSizes ? 2 : 1)
            .Where(line => line.Any(result => result.GetThroughput(result.Workload.Reference) is not null))
            .OrderBy(line => line.Min(result => GetLogRatio(result, _plotted[0])))
            .ToList();
        var columnCount = lines.Count > MaxLinesInOneColumn ? 2 : 1;
        var linesPerColumn = (lines.Count + columnCount - 1) / columnCount;
        var logRatios = results.SelectMany(result => _plotted.Select(system => GetLogRatio(result, system))).ToList();
        var left = Math.Min(logRatios.Min() - 0.1 ?? 0, -0.4);
        var right = Math.Max(logRatios.Max() + 0.1 ?? 0, 0.4);

        var figure = new Multiplot { Layout = new ScottPlot.MultiplotLayouts.Columns() };
        figure.AddPlots(columnCount);
        foreach (var (index, column) in lines.Chunk(linesPerColumn).Index())
        {
            var plot = figure.GetPlot(index);
            AddPoints(plot, column);
            ConfigureAxes(plot, column, columnCount == 1 ? RatioTicks : SparseRatioTicks);
            plot.Axes.SetLimits(left, right, 0.4 - linesPerColumn, 0.6);
            plot.Title(index == 0 ? title : "(continued)", FontSize);
            plot.Axes.Title.FullFigureCenter = true;
            AddLegend(plot, hasSystems: index == 0, hasSizes: comparesSizes && index == columnCount - 1);
            plot.Font.Set(FontName);
        }

        figure.SavePng(path, WidthPx, MarginsPx + (LineHeightPx * linesPerColumn));
    }

    private static double? GetLogRatio(WorkloadResult result, WorkloadSystem system)
    {
        var throughput = result.Cells.Find(cell => cell.System == system)?.Throughput;
        return throughput / result.GetThroughput(result.Workload.Reference) is { } ratio ? Math.Log10(ratio) : null;
    }

    private static LegendItem CreateLegendItem(string text, MarkerStyle marker) =>
        new() { LabelText = text, LabelFontName = FontName, MarkerStyle = marker };

    private MarkerStyle GetMarker(WorkloadSystem system, bool isSmall)
    {
        var shape = (system.Role, isSmall) switch
        {
            (SystemRole.KvStore, true) => MarkerShape.OpenCircle,
            (SystemRole.KvStore, false) => MarkerShape.FilledCircle,
            (_, true) => MarkerShape.OpenDiamond,
            (_, false) => MarkerShape.FilledDiamond,
        };
        var color = Color.FromHex(Palette[_plotted.IndexOf(system) % Palette.Length]);
        return new MarkerStyle(shape, system.Role == SystemRole.KvStore ? 16 : 11, color) { LineWidth = 2 };
    }

    // The first line is at the top. KvStore's markers are added last, so that no other covers them.
    private void AddPoints(Plot plot, WorkloadResult[][] lines)
    {
        plot.Add.VerticalLine(0, width: 1.5f, Colors.Gray);
        var points =
            from system in Enumerable.Reverse(_plotted)
            from line in lines.Index()
            from result in line.Item
            let logRatio = GetLogRatio(result, system)
            where logRatio is not null
            select (logRatio.Value, line.Index, GetMarker(system, isSmall: comparesSizes && result == line.Item[0]));
        foreach (var (logRatio, line, marker) in points)
        {
            plot.Add.Marker(logRatio, -line).MarkerStyle = marker;
        }
    }

    private void AddLegend(Plot plot, bool hasSystems, bool hasSizes)
    {
        if (hasSystems)
        {
            plot.Legend.ManualItems.AddRange(
                _plotted.Select(system => CreateLegendItem(system.Name, GetMarker(system, isSmall: false))));
        }

        if (hasSizes)
        {
            plot.Legend.ManualItems.Add(CreateLegendItem("Small input", GetMarker(_plotted[0], isSmall: true)));
            plot.Legend.ManualItems.Add(CreateLegendItem("Large input", GetMarker(_plotted[0], isSmall: false)));
        }

        plot.Legend.FontSize = FontSize;
        plot.ShowLegend(comparesSizes ? Edge.Bottom : Edge.Right);
    }

    private void ConfigureAxes(Plot plot, WorkloadResult[][] lines, double[] ticks)
    {
        var titles = lines.Select(line => line[0].Workload.Title);
        string[] labels = [.. titles.Select(title => comparesSizes ? title[..title.LastIndexOf(',')] : title)];
        plot.Axes.Left.TickGenerator = new NumericManual([.. labels.Select((_, line) => (double)-line)], labels);
        plot.Axes.Bottom.TickGenerator =
            new NumericManual([.. ticks.Select(Math.Log10)], [.. ticks.Select(ratio => $"{ratio:0.####}")]);
        plot.Axes.Bottom.TickLabelStyle.FontSize = FontSize;
        plot.Axes.Left.TickLabelStyle.FontSize = FontSize;
        var reference = systems.Find(system => system.Role is SystemRole.Redis or SystemRole.Etcd)!;
        plot.XLabel($"Ratio to {reference.Name}", FontSize);
    }
}
