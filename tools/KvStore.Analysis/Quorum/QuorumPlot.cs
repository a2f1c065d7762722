using ScottPlot;
using ScottPlot.TickGenerators;

namespace KvStore.Analysis.Quorum;

/// <summary>Plots the measured and the theoretical write latency against the write quorum.</summary>
internal static class QuorumPlot
{
    private const int WidthPx = 1400;
    private const int HeightPx = 875;
    private const int MinTickSpacingPx = 70;
    private const int LabelFontSize = 18;
    private const int MarkerSizePx = 13;
    private const string FontName = "DejaVu Sans";

    // The half-width of a 95% confidence interval, in standard errors.
    private const double ZScore95 = 1.96;

    private static readonly Color MeanColor = Color.FromHex("#0f62ac");
    private static readonly Color P95Color = Color.FromHex("#c2570c");
    private static readonly Color TheoryColor = Color.FromHex("#5b6570");

    /// <summary>Saves the plot as PNG. <paramref name="results"/> has one item per quorum, from W = 1.</summary>
    public static void Save(IReadOnlyList<QuorumResult> results, DelayTheory theory, string subtitle, string path)
    {
        using var plot = new Plot();
        double[] quorums = [.. Enumerable.Range(1, theory.Followers)];
        AddTheory(plot, theory, quorums);
        AddMeasurements(plot, results, quorums);

        var maxMs = Math.Max(theory.QuantileMs(theory.Followers, 0.95), results.Max(result => result.Latency.P95));
        plot.Axes.SetLimits(0.6, theory.Followers + 0.4, 0, Math.Max(1, maxMs * 1.12));
        plot.Axes.Bottom.TickGenerator = new NumericManual(quorums, [.. quorums.Select(quorum => $"W = {quorum}")]);
        plot.Axes.Left.TickGenerator = new NumericAutomatic { MinimumTickSpacing = MinTickSpacingPx };
        plot.Axes.Bottom.TickLabelStyle.FontSize = LabelFontSize;
        plot.Axes.Left.TickLabelStyle.FontSize = LabelFontSize;
        plot.Font.Set(FontName);
        plot.Title($"Write latency by write quorum\n{subtitle}", size: 22);
        plot.XLabel("Write quorum (followers that must acknowledge a write)", size: 20);
        plot.YLabel("Write latency (ms)", size: 20);
        plot.Grid.XAxisStyle.IsVisible = false;
        plot.Legend.FontSize = LabelFontSize;
        plot.Legend.SymbolWidth = 36;
        plot.ShowLegend(Alignment.UpperLeft);
        plot.SavePng(path, WidthPx, HeightPx);
    }

    private static void AddTheory(Plot plot, DelayTheory theory, double[] quorums)
    {
        double[] p95s = [.. quorums.Select(quorum => theory.QuantileMs((int)quorum, 0.95))];
        var p95Line = plot.Add.ScatterLine(quorums, p95s, P95Color.WithAlpha(0.55));
        p95Line.LineWidth = 2;
        p95Line.LinePattern = LinePattern.Dashed;
        p95Line.LegendText = "p95, theory";

        double[] means = [.. quorums.Select(quorum => theory.MeanMs((int)quorum))];
        var meanLine = plot.Add.ScatterLine(quorums, means, TheoryColor);
        meanLine.LineWidth = 2.5f;
        meanLine.LinePattern = LinePattern.Dashed;
        meanLine.LegendText = "mean, theory: min + (max − min) · W / (n + 1)";
    }

    private static void AddMeasurements(Plot plot, IReadOnlyList<QuorumResult> results, double[] quorums)
    {
        double[] p95s = [.. results.Select(result => result.Latency.P95)];
        var p95Points = plot.Add.ScatterPoints(quorums, p95s, P95Color);
        p95Points.MarkerShape = MarkerShape.FilledDiamond;
        p95Points.MarkerSize = MarkerSizePx;
        p95Points.LegendText = "p95, measured";

        double[] means = [.. results.Select(result => result.Latency.Mean)];
        double[] margins = [.. results.Select(result => ZScore95 * result.Latency.StandardError)];
        var errorBars = plot.Add.ErrorBar(quorums, means, margins);
        errorBars.Color = MeanColor;
        errorBars.LineWidth = 2.5f;
        errorBars.CapSize = 9;

        var meanPoints = plot.Add.ScatterPoints(quorums, means, MeanColor);
        meanPoints.MarkerShape = MarkerShape.FilledCircle;
        meanPoints.MarkerSize = MarkerSizePx;
        meanPoints.LegendText = "mean, measured, with 95% confidence interval";
        foreach (var (quorum, mean) in quorums.Zip(means))
        {
            var label = plot.Add.Text($"{mean:0} ms", quorum, mean);
            label.LabelFontName = FontName;
            label.LabelFontColor = MeanColor;
            label.LabelFontSize = 19;
            label.LabelBold = true;
            label.LabelAlignment = Alignment.LowerRight;
            label.OffsetX = -14;
            label.OffsetY = -4;
        }
    }
}
