using ScottPlot;
using ScottPlot.TickGenerators;

namespace KvStore.Analysis.Quorum;

/// <summary>Draws quorum against latency: what was measured, with its error bars, and the theory.</summary>
internal static class QuorumPlot
{
    private const int WidthPx = 1400;
    private const int HeightPx = 875;
    private const int TicksPxMin = 70;

    /// <summary>Half of a confidence interval of 95 %, in standard errors.</summary>
    private const double Confidence95 = 1.96;

    private static readonly Color MeanColour = Color.FromHex("#0f62ac");
    private static readonly Color P95Colour = Color.FromHex("#c2570c");
    private static readonly Color TheoryColour = Color.FromHex("#5b6570");

    public static void Save(IReadOnlyList<QuorumStep> steps, DelayTheory theory, string subtitle, string path)
    {
        using var plot = new Plot();
        double[] quorums = [.. Enumerable.Range(1, theory.Followers)];
        AddTheory(plot, theory, quorums);
        AddMeasured(plot, steps, quorums);

        var top = Math.Max(theory.PercentileMs(theory.Followers, 0.95), steps.Max(step => step.Latency.P95));
        plot.Axes.SetLimits(0.6, theory.Followers + 0.4, 0, Math.Max(1, top * 1.12));
        plot.Axes.Bottom.TickGenerator = new NumericManual(quorums, [.. quorums.Select(quorum => $"W = {quorum}")]);
        plot.Axes.Left.TickGenerator = new NumericAutomatic { MinimumTickSpacing = TicksPxMin };
        plot.Axes.Bottom.TickLabelStyle.FontSize = plot.Axes.Left.TickLabelStyle.FontSize = 18;
        plot.Title($"What a write quorum costs\n{subtitle}", size: 22);
        plot.XLabel("write quorum: how many followers confirm before a write is answered", size: 20);
        plot.YLabel("latency of a write (ms)", size: 20);
        plot.Grid.XAxisStyle.IsVisible = false;
        plot.Legend.FontSize = 18;
        plot.Legend.SymbolWidth = 36;
        plot.ShowLegend(Alignment.UpperLeft);
        plot.SavePng(path, WidthPx, HeightPx);
    }

    private static void AddTheory(Plot plot, DelayTheory theory, double[] quorums)
    {
        double[] p95s = [.. quorums.Select(quorum => theory.PercentileMs((int)quorum, 0.95))];
        var p95 = plot.Add.ScatterLine(quorums, p95s, P95Colour.WithAlpha(0.55));
        p95.LineWidth = 2;
        p95.LinePattern = LinePattern.Dashed;
        p95.LegendText = "p95, theory";
        var mean = plot.Add.ScatterLine(
            quorums, [.. quorums.Select(quorum => theory.MeanMs((int)quorum))], TheoryColour);
        mean.LineWidth = 2.5f;
        mean.LinePattern = LinePattern.Dashed;
        mean.LegendText = "mean, theory: min + (max − min) · W / (n + 1)";
    }

    private static void AddMeasured(Plot plot, IReadOnlyList<QuorumStep> steps, double[] quorums)
    {
        double[] means = [.. steps.Select(step => step.Latency.Mean)];
        var p95 = plot.Add.ScatterPoints(quorums, [.. steps.Select(step => step.Latency.P95)], P95Colour);
        p95.MarkerShape = MarkerShape.FilledDiamond;
        p95.MarkerSize = 13;
        p95.LegendText = "p95, measured";

        var errors =
            plot.Add.ErrorBar(quorums, means, [.. steps.Select(step => Confidence95 * step.Latency.StandardError)]);
        errors.Color = MeanColour;
        errors.LineWidth = 2.5f;
        errors.CapSize = 9;
        var mean = plot.Add.ScatterPoints(quorums, means, MeanColour);
        mean.MarkerShape = MarkerShape.FilledCircle;
        mean.MarkerSize = 13;
        mean.LegendText = "mean, measured, with its 95 % confidence interval";
        foreach (var (quorum, value) in quorums.Zip(means))
        {
            var label = plot.Add.Text($"{value:0} ms", quorum, value);
            label.LabelFontColor = MeanColour;
            label.LabelFontSize = 19;
            label.LabelBold = true;
            label.LabelAlignment = Alignment.LowerRight;
            label.OffsetX = -14;
            label.OffsetY = -4;
        }
    }
}
