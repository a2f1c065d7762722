namespace KvStore.SystemTests.Comparison;

/// <summary>Compares the store with the newest Redis from the console, for as long as one likes.</summary>
internal static class CompareCommand
{
    public const string Arguments = "[MINUTES [FIRST SEED]]";

    /// <returns>0 when they gave the same replies.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        var minutes = 1.0;
        var first = Random.Shared.Next(1 << 30);
        if (args.Length > 2 || (args.Length > 0 && !double.TryParse(args[0], CultureInfo.InvariantCulture, out minutes))
            || (args.Length > 1 && !int.TryParse(args[1], CultureInfo.InvariantCulture, out first)))
        {
            Console.Error.WriteLine($"compare takes: {Arguments}");
            return 1;
        }

        if (RedisServer.Newest is not { } program)
        {
            Console.Error.WriteLine("KVSTORE_PEERS names no folder with redis-server.");
            return 1;
        }

        await using var server = await RedisServer.StartAsync(program);
        using var comparison = new ServerComparison(server.Port);
        var watch = Stopwatch.StartNew();
        var seed = first;
        var differences = 0;
        var toldAt = 0.0;
        for (; watch.Elapsed.TotalMinutes < minutes; seed++)
        {
            if (comparison.Compare(seed) is { } difference)
            {
                differences++;
                Console.WriteLine(difference);
            }

            if (watch.Elapsed.TotalMinutes >= toldAt + 1)
            {
                toldAt = watch.Elapsed.TotalMinutes;
                Tell();
            }
        }

        Tell();
        return differences == 0 ? 0 : 1;

        void Tell() => Console.WriteLine(
            $"{seed - first} seeds from {first} on, {comparison.Compared} replies, {differences} differences in {watch.Elapsed:h\\:mm\\:ss}.");
    }
}
