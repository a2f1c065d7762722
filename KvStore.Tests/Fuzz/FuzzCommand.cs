namespace KvStore.Tests.Fuzz;

/// <summary>The command <c>fuzz</c>, which runs the fuzz targets with new seeds, or replays one case.</summary>
internal static class FuzzCommand
{
    private const int MaxFailuresPerTarget = 3;

    public static string Usage => $"""
        Usage: fuzz --minutes MINUTES [TARGET...]                       runs new seeds, by default of every target
               fuzz TARGET SEED                                         replays a case
        Targets: {string.Join(' ', FuzzTarget.Names)}
        """;

    public static async Task<int> RunAsync(string[] args)
    {
        if (args is ["--minutes", var text, .. var chosen]
            && double.TryParse(text, CultureInfo.InvariantCulture, out var minutes)
            && chosen.All(FuzzTarget.Names.Contains))
        {
            var names = chosen.Length > 0 ? chosen : [.. FuzzTarget.Names];
            var failures = 0;
            foreach (var each in names)
            {
                failures += await ExploreAsync(each, TimeSpan.FromMinutes(minutes / names.Length));
            }

            return failures == 0 ? 0 : 1;
        }

        if (args is [var name, var seedText]
            && FuzzTarget.Names.Contains(name)
            && int.TryParse(seedText, CultureInfo.InvariantCulture, out var seed))
        {
            await using var target = await FuzzTarget.StartAsync(name);
            return await TryRunAsync(target, seed) is null ? 1 : 0;
        }

        Console.Error.WriteLine(Usage);
        return 2;
    }

    // Returns the number of failures.
    private static async Task<int> ExploreAsync(string name, TimeSpan duration)
    {
        await using var target = await FuzzTarget.StartAsync(name);
        var stopwatch = Stopwatch.StartNew();
        var cases = 0L;
        var accepted = 0L;
        var failures = 0;
        while (stopwatch.Elapsed < duration && failures < MaxFailuresPerTarget)
        {
            var isAccepted = await TryRunAsync(target, Random.Shared.Next());
            cases++;
            accepted += isAccepted == true ? 1 : 0;
            failures += isAccepted is null ? 1 : 0;
        }

        Console.WriteLine($"{name}: {cases:N0} cases, {accepted:N0} accepted, {failures} failed");
        return failures;
    }

    // Returns null after it has printed a failure.
    private static async Task<bool?> TryRunAsync(FuzzTarget target, int seed)
    {
        try
        {
            return await target.RunSeedAsync(seed);
        }
        catch (InvalidOperationException e)
        {
            Console.WriteLine($"{e.InnerException}{Environment.NewLine}{e.Message}");
            return null;
        }
    }
}
