using System.Text.RegularExpressions;

namespace KvStore.Tests.Telemetry;

/// <summary>Reads a node's Prometheus metrics.</summary>
internal static class TestNodeMetrics
{
    /// <summary>Returns the value of a metric's first matching series; null if there is none.</summary>
    /// <param name="labelValue">A value that one of the series' labels must have; null for any series.</param>
    public static async Task<double?> ReadMetricAsync(this TestNode node, string name, string? labelValue = null)
    {
        var label = labelValue is null ? "" : $"=\"{labelValue}\"";
        var text = await node.Client.GetStringAsync("/metrics");
        var match = Regex.Match(text, $@"(?m)^{name}\{{.*{label}.*\}} (?<value>\S+)");
        return match.Success ? double.Parse(match.Groups["value"].Value, CultureInfo.InvariantCulture) : null;
    }

    /// <summary>Waits until a series has a value or, if <paramref name="expected"/> is null, is gone.</summary>
    public static Task WaitForMetricAsync(this TestNode node, string name, string? labelValue, double? expected) =>
        Eventually.WaitForAsync(
            () => node.ReadMetricAsync(name, labelValue),
            value => value == expected,
            value => $"{value}",
            $"{name} {labelValue} of {node.Id} to be '{expected}'");
}
