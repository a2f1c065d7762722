using System.Text.RegularExpressions;
using ScottPlot;
using ScottPlot.MultiplotLayouts;
using ScottPlot.TickGenerators;
using SkiaSharp;

namespace KvStore.Analysis.Bench;

/// <summary>Draws latency against throughput: the median on the left, the 99th percentile on the right.</summary>
internal static class BenchPlot
{
    private const int WidthPx = 1200;
    private const int HeightPx = 600;
    private const int DashedWidth = 2;

    private static readonly double[] TicksMs =
        [0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000];

    // Those that are told apart by the colour-blind too.
    private static readonly Color[] Colours =
        [
            .. new[]
            {
                "#d55e00", "#cc79a7", "#8a8a8a", "#0072b2", "#56b4e9",
                "#009e73"
            }.Select(colour => Color.FromHex(colour))
        ];

    /// <param name="all">The results of each number of connections, with all followers.</param>
    /// <param name="oneKilled">The same with a follower less.</param>
    public static void Save(List<List<BenchResult>> all, List<List<BenchResult>> oneKilled, BenchSettings settings)
    {
        var panels = new Multiplot { Layout = new Columns() };
        panels.AddPlots(2);
        var operation = settings.Reads ? "read" : "write";
        Draw(panels.GetPlot(0), $"Median latency of a {operation}", turn => turn.MedianMs);
        Draw(panels.GetPlot(1), "99th percentile", turn => turn.P99Ms);
        // Many answers a second and few milliseconds: nobody has that, so there is room.
        panels.GetPlot(1).Legend.ManualItems.Add(new() { LabelText = "one follower killed", LineWidth = DashedWidth });
        panels.GetPlot(1).ShowLegend(Alignment.LowerRight);
        panels.GetPlot(0).HideLegend();
        File.WriteAllText(settings.Plot!, Svg(panels));

        void Draw(Plot plot, string title, Func<Measurement, double> latencyMs)
        {
            AddLines(plot, oneKilled, latencyMs, isSolid: false);
            AddLines(plot, all, latencyMs, isSolid: true);
            var shown = all.Concat(oneKilled).SelectMany(results => results).ToList();
            plot.Axes.Bottom.TickGenerator =
                new NumericAutomatic { LabelFormatter = value => Text(value), MinimumTickSpacing = 70 };
            plot.Axes.Left.TickGenerator =
                new NumericManual([.. TicksMs.Select(Math.Log10)], [.. TicksMs.Select(Text)]);
            plot.Axes.SetLimits(
                0, shown.Max(result => result.Median(turn => turn.PerSecond)) * 1.05,
                Math.Log10(shown.Min(result => result.Median(turn => turn.MedianMs)) / 1.3),
                Math.Log10(shown.Max(result => result.Median(turn => turn.P99Ms)) * 1.3));
            plot.Font.Set("DejaVu Sans");
            plot.Axes.Right.MinimumSize = 30; // The last number below the axis needs it.
            plot.Legend.SymbolWidth = 36;
            plot.Legend.FontSize =
                plot.Axes.Bottom.TickLabelStyle.FontSize = plot.Axes.Left.TickLabelStyle.FontSize = 15;
            plot.Title(title, size: 18);
            plot.XLabel($"{operation}s a second, with {string.Join(", ", settings.Connections)} connections", size: 16);
            plot.YLabel("milliseconds", size: 16);
        }
    }

    private static void AddLines(
        Plot plot, List<List<BenchResult>> results, Func<Measurement, double> latencyMs, bool isSolid)
    {
        foreach (var (i, contender) in results[0].Index())
        {
            var line = plot.Add.Scatter(
                results.ConvertAll(row => row[i].Median(turn => turn.PerSecond)),
                results.ConvertAll(row => Math.Log10(row[i].Median(latencyMs))),
                Colours[i]);
            line.LineWidth = isSolid ? 2.5f : DashedWidth;
            line.MarkerSize = isSolid ? 8 : 6;
            line.LegendText = isSolid ? contender.Name : "";
        }
    }

    // Skia writes no dashes, and places each letter as its font on this machine has it; Verdana is as wide as DejaVu.
    private static string Svg(Multiplot panels)
    {
        panels.Render(WidthPx, HeightPx).Dispose(); // The first time everything is drawn twice, to find the layout.
        using var stream = new MemoryStream();
        using (var canvas = SKSvgCanvas.Create(new SKRect(0, 0, WidthPx, HeightPx), stream))
        {
            panels.Render(canvas, new PixelRect(0, WidthPx, HeightPx, 0));
        }

        var svg = Encoding.UTF8.GetString(stream.ToArray())
            .Replace($"stroke-width=\"{DashedWidth}\"", $"stroke-width=\"{DashedWidth}\" stroke-dasharray=\"7 5\"");
        const string Font = """font-family="DejaVu Sans, Verdana, sans-serif" x="$1" dy="3" """;
        return Regex.Replace(svg, """font-family="[^"]*" x="([^",]*)[^"]*" """, Font);
    }

    private static string Text(double value) => $"{value:#,0.##}";
}
