namespace KvStore.SystemTests.Crash;

/// <summary>Kills nodes that hold enough data to use blob files, which those of the crash rounds do not.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class LargeDataCrashTests(ITestOutputHelper output)
{
    private const int Rounds = 8;
    private const int BatchCount = 560;
    private const int KeysPerBatch = 50;
    private const int ValueBytes = 10_000;

    private readonly int[] _versions = new int[BatchCount];

    [Fact]
    public async Task No_acknowledged_value_is_lost_while_blob_files_are_written()
    {
        var seed = Random.Shared.Next();
        output.WriteLine($"Seed: {seed}");
        var random = new Random(seed);
        await using var cluster = new ProcessCluster(output) { Size = 3 };
        await cluster.StartAsync();
        await using var proxy = await cluster.StartProxyAsync();
        await WriteAsync(proxy, Enumerable.Range(0, BatchCount));

        // No batch is in two rounds, since a later write would hide the loss of an earlier one.
        var shuffled = Enumerable.Range(0, BatchCount).OrderBy(_ => random.Next());
        foreach (var (round, batches) in shuffled.Chunk(BatchCount / Rounds).Index())
        {
            var killAt = _versions.Sum() + random.Next(batches.Length);
            var writing = WriteAsync(proxy, batches);
            await Eventually.IsTrueAsync("writes", () => Task.FromResult(_versions.Sum() >= killAt));
            var targets = round % 2 == 0 ? cluster.Nodes : [cluster.PickNode(random)];
            await Task.WhenAll(targets.Select(node => node.KillAsync()));
            await cluster.StartAndWaitAsync(targets);
            await writing;
        }

        await cluster.WaitForStableLeaderAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.NotEmpty(Directory.GetFiles(node.DataDirectory, "*.blob", SearchOption.AllDirectories));
            for (var batch = 0; batch < BatchCount; batch++)
            {
                var pairs = GetPairs(batch);
                var request = $"MGET {string.Join(' ', pairs.Select(pair => pair.Key))}";
                var expected = $"*{KeysPerBatch}{string.Concat(pairs.Select(pair => $" ${ValueBytes} {pair.Value}"))}";
                await Eventually.IsTrueAsync(
                    $"batch {batch} on {node}", async () => await node.ExecuteAsync(request) == expected);
            }
        }

        Assert.Empty(cluster.Log.Find("is damaged"));
    }

    // Repeats each write until it is acknowledged.
    private async Task WriteAsync(ProcessNode proxy, IEnumerable<int> batches)
    {
        foreach (var batch in batches)
        {
            _versions[batch]++;
            var request = $"MSET {string.Join(' ', GetPairs(batch).Select(pair => $"{pair.Key} {pair.Value}"))}";
            await Eventually.WaitForAsync(
                () => proxy.ExecuteAsync(request), reply => reply == "+OK", reply => reply, $"batch {batch}");
        }
    }

    private List<(string Key, string Value)> GetPairs(int batch)
    {
        var random = new Random((_versions[batch] * BatchCount) + batch);
        return [.. Enumerable.Range(0, KeysPerBatch).Select(i => ($"{i}:{batch}", random.GetHexString(ValueBytes)))];
    }
}
