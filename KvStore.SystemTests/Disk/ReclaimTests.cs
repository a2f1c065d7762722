namespace KvStore.SystemTests.Disk;

/// <summary>
/// Writes data, removes it in one of several ways, and then writes nothing more. <c>KVSTORE_RECLAIM_MB</c> sets the
/// amount of data.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class ReclaimTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int ValueBytes = 10_000;
    private const int PipelineLength = 100;

    private static readonly int DataMegabytes =
        int.TryParse(Environment.GetEnvironmentVariable("KVSTORE_RECLAIM_MB"), out var megabytes) ? megabytes : 60;

    private ProcessCluster Cluster => field ??= new(output) { Size = 3 };

    public async ValueTask InitializeAsync()
    {
        await Cluster.MountDisksAsync(megabytes: 5 * DataMegabytes);
        await Cluster.StartAsync();
    }

    public async ValueTask DisposeAsync() => await Cluster.DisposeAsync();

    // A command with {0} is sent for each number, and one without is sent once.
    [Theory]
    [InlineData("SET {0}", "DEL {0}")]
    [InlineData("SET {0}", "PEXPIRE {0} 100")]
    [InlineData("SET {0}", "SET {0} short")]
    [InlineData("SET {0}", "FLUSHDB")]
    [InlineData("SET {0}", "FLUSHALL")]
    [InlineData("HSET hash {0}", "DEL hash")]
    [InlineData("HSET hash {0}", "HDEL hash {0}")]
    public async Task Space_returns_in_a_quiet_cluster(string write, string remove)
    {
        var random = new Random(1);
        var numbers = Enumerable.Range(1, (DataMegabytes << 20) / ValueBytes).ToArray();
        random.Shuffle(numbers);

        // With a key in another database, FLUSHDB cannot use a range deletion.
        await SendAsync(["SELECT 1", "SET other value"]);
        await SendAsync(numbers.Select(number => $"{Format(write, number)} {RandomValue.Create(random, ValueBytes)}"));
        await WaitForSizesAsync("the data to be on disk", size => size >= DataMegabytes * 9 / 10);

        await SendAsync(numbers.Select(number => Format(remove, number)).Distinct());

        // PEXPIRE logs each value again, and the last of those entries can stay in the log.
        await WaitForSizesAsync("the space to return", size => size <= DataMegabytes / 5);
    }

    private static string Format(string template, int number) =>
        template.Replace("{0}", $"{number}", StringComparison.Ordinal);

    private static long MeasureMegabytes(ProcessNode node)
    {
        var volume = new DriveInfo(node.DataDirectory);
        return (volume.TotalSize - volume.AvailableFreeSpace) >> 20;
    }

    private async Task WaitForSizesAsync(string description, Func<long, bool> isExpected)
    {
        var stopwatch = Stopwatch.StartNew();
        var sizes = await Eventually.WaitForAsync(
            () => Task.FromResult(Cluster.Nodes.Select(MeasureMegabytes).ToList()),
            sizes => sizes.All(isExpected),
            sizes => string.Join(", ", sizes),
            description);
        var seconds = stopwatch.Elapsed.TotalSeconds;
        output.WriteLine($"Waited {seconds:0} s for {description}: {string.Join(", ", sizes)} MiB");
    }

    private async Task SendAsync(IEnumerable<string> commands)
    {
        foreach (var pipeline in commands.Chunk(PipelineLength))
        {
            using var client = await Cluster.Leader.ConnectRedisAsync();
            await client.SendAsync(pipeline.SelectMany(RedisClient.Encode).ToArray());
            foreach (var _ in pipeline)
            {
                Assert.Matches("^[^-]", await client.ReadReplyAsync());
            }
        }
    }
}
