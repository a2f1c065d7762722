using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Crash;

/// <summary>Shows that followers serve a reader endpoint, which would otherwise use the leader unnoticed.</summary>
internal static class FollowerCalls
{
    /// <summary>Returns how often the current followers have run a command, given in lower case.</summary>
    public static async Task<long> CountAsync(ProcessCluster cluster, string command)
    {
        var reports = await Task.WhenAll(cluster.RunningNodes.Select(node => node.ExecuteAsync("INFO all")));
        return reports.Where(report => report.Contains("role:slave", StringComparison.Ordinal))
            .SelectMany(report => Regex.Matches(report, $@"cmdstat_{command}:calls=(\d+)"))
            .Sum(match => long.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture));
    }
}
