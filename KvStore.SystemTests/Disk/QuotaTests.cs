using KvStore.Tests.Api;

namespace KvStore.SystemTests.Disk;

/// <summary>Clients fill small disks. The nodes have no settings for their quota.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class QuotaTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int SmallDiskMegabytes = 100;
    private const int WriterCount = 8;

    private ProcessCluster Cluster => field ??= new(output) { Size = 3 };

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await Cluster.DisposeAsync();

    [Theory]
    [InlineData(10_000)]
    [InlineData(3_000_000)]
    public async Task Writers_cannot_fill_the_disks_and_a_delete_lets_them_continue(int valueBytes)
    {
        await Cluster.MountDisksAsync(SmallDiskMegabytes);
        await Cluster.StartAsync();
        var leader = Cluster.Nodes[0];

        var keyCount = 2 * (SmallDiskMegabytes << 20) / valueBytes;
        var writers = Enumerable.Range(0, WriterCount).Select(writer => WriteAsync(writer, keyCount / WriterCount));
        var stored = (await Task.WhenAll(writers)).SelectMany(keys => keys).ToList();

        Assert.InRange(((long)stored.Count * valueBytes) >> 20, 40, 80);
        Assert.Equal($":{stored.Count}", await leader.ExecuteAsync("DBSIZE"));
        foreach (var node in Cluster.Nodes)
        {
            var status = await node.Client.GetJsonAsync("/replication");
            Assert.DoesNotContain("disk_full", $"{status}", StringComparison.Ordinal);
        }

        Assert.Equal($":{stored.Count}", await leader.ExecuteAsync($"DEL {string.Join(' ', stored)}"));
        await Cluster.WriteAsync(keyCount: 300);

        async Task<List<string>> WriteAsync(int writer, int count)
        {
            using var client = await leader.ConnectRedisAsync();
            var random = new Random(writer);
            var keys = new List<string>();
            for (var i = 0; i < count; i++)
            {
                var key = random.GetHexString(16);
                var reply = await client.ExecuteAsync($"SET {key} {RandomValue.Create(random, valueBytes)}");
                Assert.Matches(@"^(\+OK|-OOM )", reply);
                keys.AddRange(reply == "+OK" ? [key] : []);
            }

            return keys;
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task One_small_disk_does_not_stop_the_cluster(int number)
    {
        var small = Cluster.Nodes[number];
        await Task.WhenAll(Cluster.Nodes.Select(node =>
            Cluster.MountDiskAsync(node == small ? SmallDiskMegabytes : 1_000, node)));
        await Cluster.StartAsync();

        await Cluster.WriteAsync(keyCount: 750);
        await small.WaitForAlarmAsync("quota");
        await small.WaitForStatusAsync("to follow", status => status.GetString("role") == "follower");

        await Cluster.WriteAsync(keyCount: 500);
    }
}
