namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// Measures from the console how long writes take when the nodes are far from one another: the table in
/// <c>docs/performance.md</c>.
/// </summary>
internal static class DistanceCommand
{
    public const string Arguments = "[WRITES, 100 or more]";

    private const int WarmUp = 300;

    // Of the leader and its followers.
    private static readonly int[] Places = [0, 0, 0, 20, 80, 80];

    /// <returns>0 when it was measured.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        var writes = 100;
        if (args.Length > 1
            || (args.Length == 1 && !int.TryParse(args[0], CultureInfo.InvariantCulture, out writes))
            || writes < 100)
        {
            Console.Error.WriteLine($"distances takes: {Arguments}");
            return 1;
        }

        if (LinkEmulator.MissingPrerequisite is { } obstacle)
        {
            Console.Error.WriteLine(obstacle);
            return 1;
        }

        await using var machines = await NamespaceCluster.StartAsync(output: null, quorum: 3);
        await MeasureAsync(machines, WarmUp);
        var loss = 0.0;
        await machines.EmulateLinksAsync((from, to) => LinkProperties.Between(Places, from, to) with { Loss = loss });
        Console.WriteLine(
            "| W | its farthest follower | a write takes | 99 of 100 take at most | 1 % of packets lost: a write | 99 of 100 |");
        Console.WriteLine("|---|---|---|---|---|---|");
        for (var quorum = 1; quorum < Places.Length; quorum++)
        {
            await machines.SetQuorumAsync("leader", quorum);
            var cells = new List<string> { $"{quorum}", $"{LinkProperties.Between(Places, 0, quorum).RoundTripMs} ms" };
            foreach (var share in new[] { 0, 0.01 })
            {
                loss = share;
                var times = await MeasureAsync(machines, writes);
                cells.AddRange([$"{times[times.Count / 2]:0.0} ms", $"{times[(times.Count * 99 / 100) - 1]:0.0} ms"]);
            }

            Console.WriteLine($"| {string.Join(" | ", cells)} |");
        }

        return 0;
    }

    private static async Task<List<double>> MeasureAsync(NamespaceCluster machines, int writes)
    {
        var times = new List<double>();
        for (var i = 0; i <= writes; i++)
        {
            var began = Stopwatch.GetTimestamp();
            Assert.True((await machines.WriteAsync("leader", $"{i}", "v")).IsAcknowledged);
            times.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
        }

        times.RemoveAt(0); // It may have waited for what was lost before.
        times.Sort();
        return times;
    }
}
