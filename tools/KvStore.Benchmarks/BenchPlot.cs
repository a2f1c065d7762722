using System.Text.RegularExpressions;
using ScottPlot;
using ScottPlot.MultiplotLayouts;
using ScottPlot.TickGenerators;
using SkiaSharp;

namespace KvStore.Benchmarks;

/// <summary>Plots latency against throughput: the median on the left, and the 99th percentile on the right.</summary>
internal static class BenchPlot
{
    private const int WidthPx = 1200;
    private const int HeightPx = 600;
    private const int LabelFontSize = 15;

    // Only dashed lines have this width, which is how RenderSvg recognizes them.
    private const int DashedLineWidth = 2;

    private static readonly double[] LatencyTicksMs =
        [0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000];

    // A colorblind-safe palette.
    private static readonly string[] Palette = ["#d55e00", "#cc79a7", "#8a8a8a", "#0072b2", "#56b4e9", "#009e73"];

    /// <summary>Saves the plot as SVG to <see cref="BenchSettings.Plot"/>.</summary>
    /// <param name="healthy">The results with all followers up, indexed by connection count and then by target.</param>
    /// <param name="degraded">The results with one follower killed, which are drawn dashed.</param>
    /// <param name="settings">The options of the run.</param>
    public static void Save(List<List<BenchResult>> healthy, List<List<BenchResult>> degraded, BenchSettings settings)
    {
        var panels = new Multiplot { Layout = new Columns() };
        panels.AddPlots(2);
        var medianPanel = panels.GetPlot(0);
        var p99Panel = panels.GetPlot(1);
        var operation = settings.Reads ? "read" : "write";
        Draw(medianPanel, $"Median latency of a {operation}", round => round.MedianMs);
        Draw(p99Panel, "99th percentile", round => round.P99Ms);

        // No store combines high throughput with a low 99th percentile, so that corner has room for the legend.
        p99Panel.Legend.ManualItems.Add(new() { LabelText = "one follower killed", LineWidth = DashedLineWidth });
        p99Panel.ShowLegend(Alignment.LowerRight);
        medianPanel.HideLegend();
        File.WriteAllText(settings.Plot!, RenderSvg(panels));

        void Draw(Plot plot, string title, Func<Measurement, double> getLatencyMs)
        {
            AddLines(plot, degraded, getLatencyMs, isSolid: false);
            AddLines(plot, healthy, getLatencyMs, isSolid: true);
            ConfigureAxes(plot, [.. healthy.Concat(degraded).SelectMany(results => results)]);
            plot.Font.Set("DejaVu Sans");
            plot.Legend.SymbolWidth = 36;
            plot.Legend.FontSize = LabelFontSize;
            plot.Title(title, size: 18);
            var connections = string.Join(", ", settings.Connections);
            plot.XLabel($"{operation}s per second, with {connections} connections", size: 16);
            plot.YLabel("milliseconds", size: 16);
        }
    }

    // The latency axis is logarithmic, and has the same range in both panels.
    private static void ConfigureAxes(Plot plot, List<BenchResult> results)
    {
        var maxThroughput = results.Max(result => result.Median(round => round.Throughput));
        var minLatencyMs = results.Min(result => result.Median(round => round.MedianMs));
        var maxLatencyMs = results.Max(result => result.Median(round => round.P99Ms));
        plot.Axes.Bottom.TickGenerator = new NumericAutomatic { LabelFormatter = FormatTick, MinimumTickSpacing = 70 };
        plot.Axes.Left.TickGenerator =
            new NumericManual([.. LatencyTicksMs.Select(Math.Log10)], [.. LatencyTicksMs.Select(FormatTick)]);
        plot.Axes.SetLimits(0, maxThroughput * 1.05, Math.Log10(minLatencyMs / 1.3), Math.Log10(maxLatencyMs * 1.3));
        plot.Axes.Right.MinimumSize = 30; // Leaves room for the last tick label of the horizontal axis.
        plot.Axes.Bottom.TickLabelStyle.FontSize = LabelFontSize;
        plot.Axes.Left.TickLabelStyle.FontSize = LabelFontSize;
    }

    private static void AddLines(
        Plot plot, List<List<BenchResult>> results, Func<Measurement, double> getLatencyMs, bool isSolid)
    {
        foreach (var (index, target) in results[0].Index())
        {
            var line = plot.Add.Scatter(
                results.ConvertAll(row => row[index].Median(round => round.Throughput)),
                results.ConvertAll(row => Math.Log10(row[index].Median(getLatencyMs))),
                Color.FromHex(Palette[index]));
            line.LineWidth = isSolid ? 2.5f : DashedLineWidth;
            line.MarkerSize = isSolid ? 8 : 6;
            line.LegendText = isSolid ? target.Name : "";
        }
    }

    // Patches two limitations of Skia's SVG output. It drops dash patterns, and it positions every glyph for this
    // machine's font. The fallback font is Verdana, which is as wide as DejaVu Sans.
    private static string RenderSvg(Multiplot panels)
    {
        panels.Render(WidthPx, HeightPx).Dispose(); // The first render draws everything twice to settle the layout.
        using var stream = new MemoryStream();
        using (var canvas = SKSvgCanvas.Create(new SKRect(0, 0, WidthPx, HeightPx), stream))
        {
            panels.Render(canvas, new PixelRect(0, WidthPx, HeightPx, 0));
        }

        var dashedStroke = $"stroke-width=\"{DashedLineWidth}\"";
        var svg = Encoding.UTF8.GetString(stream.ToArray())
            .Replace(dashedStroke, $"{dashedStroke} stroke-dasharray=\"7 5\"");
        return Regex.Replace(
            svg,
            """font-family="[^"]*" x="([^",]*)[^"]*" """,
            """font-family="DejaVu Sans, Verdana, sans-serif" x="$1" dy="3" """);
    }

    private static string FormatTick(double value) => $"{value:#,0.##}";
}
