namespace KvStore.SystemTests.Comparison;

/// <summary>
/// The <c>compare</c> command: runs the <see cref="CommandInfoComparison"/>, and then a <see cref="ServerComparison"/>
/// on new seeds for a given time.
/// </summary>
internal static class CompareCommand
{
    public const string Arguments = "[MINUTES [FIRST SEED]]";

    /// <returns>The exit code: 0 if no difference was found.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        var minutes = 1.0;
        var firstSeed = Random.Shared.Next(1 << 30);
        if (args.Length > 2 || (args.Length > 0 && !double.TryParse(args[0], CultureInfo.InvariantCulture, out minutes))
            || (args.Length > 1 && !int.TryParse(args[1], CultureInfo.InvariantCulture, out firstSeed)))
        {
            Console.Error.WriteLine($"Usage: compare {Arguments}");
            return 1;
        }

        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        var descriptionDifferences = await CommandInfoComparison.CompareAsync(server.Port);
        descriptionDifferences.ForEach(Console.WriteLine);
        using var comparison = new ServerComparison(server.Port);
        var watch = Stopwatch.StartNew();
        var seed = firstSeed;
        var differences = descriptionDifferences.Count;
        var reportedAtMinutes = 0.0;
        for (; watch.Elapsed.TotalMinutes < minutes; seed++)
        {
            if (comparison.Compare(seed) is { } difference)
            {
                differences++;
                Console.WriteLine(difference);
            }

            if (watch.Elapsed.TotalMinutes >= reportedAtMinutes + 1)
            {
                reportedAtMinutes = watch.Elapsed.TotalMinutes;
                ReportProgress();
            }
        }

        ReportProgress();
        return differences == 0 ? 0 : 1;

        void ReportProgress() => Console.WriteLine(
            $"{seed - firstSeed} seeds from {firstSeed}, {comparison.ComparedCount} replies, "
            + $"{differences} differences in {watch.Elapsed:h\\:mm\\:ss}.");
    }
}
