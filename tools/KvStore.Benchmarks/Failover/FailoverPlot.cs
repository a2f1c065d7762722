using KvStore.Analysis.Common;
using ScottPlot;
using ScottPlot.TickGenerators;

namespace KvStore.Benchmarks.Failover;

/// <summary>Plots the median wait of each store as a bar, with a line to the maximum, grouped by fault.</summary>
internal static class FailoverPlot
{
    private const int WidthPx = 1200;
    private const int BarHeightPx = 24;
    private const int MarginsPx = 170;
    private const int FontSize = 15;

    // A colorblind-safe palette. KvStore has the first color.
    private static readonly string[] Palette = ["#0072b2", "#d55e00", "#009e73", "#cc79a7"];

    /// <summary>Saves the plot as PNG. Every fault must have its stores in the same order.</summary>
    public static void Save(string title, List<Bar> bars, string path)
    {
        using var plot = new Plot();
        var faults = new NumericManual();
        var y = 0.0;
        foreach (var fault in bars.GroupBy(bar => bar.Fault))
        {
            faults.AddMajor(y - ((fault.Count() - 1) / 2.0), fault.Key);
            foreach (var (index, bar) in fault.Index())
            {
                Draw(plot, bar, y, Color.FromHex(Palette[index]), hasLegend: fault.Key == bars[0].Fault);
                y--;
            }

            y--;
        }

        plot.Axes.SetLimits(0, bars.Max(bar => bar.WaitsMs.Max) * 1.25, y + 1, 1);
        plot.Axes.Left.TickGenerator = faults;
        plot.Axes.Left.TickLabelStyle.FontSize = FontSize;
        plot.Axes.Bottom.TickLabelStyle.FontSize = FontSize;
        plot.Grid.YAxisStyle.IsVisible = false;
        plot.Font.Set("DejaVu Sans");
        plot.Title(title, size: 20);
        plot.XLabel("milliseconds: the median (and a line to the maximum)", size: 16);
        plot.Legend.FontSize = FontSize;
        plot.ShowLegend(Edge.Right);
        plot.SavePng(path, WidthPx, MarginsPx + (int)(BarHeightPx * -y));
    }

    private static void Draw(Plot plot, Bar bar, double y, Color color, bool hasLegend)
    {
        var box = plot.Add.Rectangle(0, bar.WaitsMs.Median, y - 0.4, y + 0.4);
        box.FillColor = color;
        box.LineColor = color;
        box.LegendText = hasLegend ? bar.Store : "";
        plot.Add.Line(bar.WaitsMs.Median, y, bar.WaitsMs.Max, y).Color = color;
        var loss = bar.Lost > 0 ? $", lost {bar.Lost:N0} writes" : "";
        var label = plot.Add.Text($" {bar.WaitsMs.Median:N0} ({bar.WaitsMs.Max:N0}){loss}", bar.WaitsMs.Max, y);
        label.LabelAlignment = Alignment.MiddleLeft;
        label.LabelFontName = "DejaVu Sans";
        label.LabelFontSize = FontSize;
    }

    public sealed record Bar(string Fault, string Store, SampleStatistics WaitsMs, int Lost);
}
