using System.Net;

namespace KvStore.SystemTests.Disk;

/// <summary>Another program fills the disks of running nodes. No process may exit, and none is restarted.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class FullDiskTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int DiskMegabytes = 256;

    private ProcessCluster Cluster => field ??= new(output) { Size = 3 };

    public async ValueTask InitializeAsync()
    {
        // Otherwise the quota would stop the writes before they meet the full disk.
        Cluster.Settings["MIN_FREE_DISK_MB"] = "0";
        await Cluster.MountDisksAsync(DiskMegabytes);
        await Cluster.StartAsync();
        await Cluster.WriteAsync(keyCount: 20);
        await Cluster.WaitUntilHealthyAsync();
    }

    public async ValueTask DisposeAsync() => await Cluster.DisposeAsync();

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_node_with_a_full_disk_says_so_serves_reads_and_resumes(int number)
    {
        var node = Cluster.Nodes[number];
        await FillUntilHaltedAsync(node);

        await AssertReportsFullDiskAsync(node);
        Assert.Equal(Cluster.Written["key0000"], await node.Client.GetValueAsync("key0000"));
        await Cluster.WriteAsync(keyCount: 20);

        await Cluster.GetDisk(node).FreeAsync();
        await Cluster.WaitUntilHealthyAsync();
        await Cluster.AssertHasAllValuesAsync(node);
    }

    [Fact]
    public async Task A_node_that_starts_on_a_full_disk_says_so_and_resumes()
    {
        var node = Cluster.Nodes[1];
        await node.KillAsync();
        Cluster.GetDisk(node).Fill();

        Cluster.Start(node);

        await AssertReportsFullDiskAsync(node);
        Assert.StartsWith("-LOADING", await node.ExecuteAsync("GET key0000"));
        (await node.Client.GetKeyAsync("key0000")).AssertProblem(HttpStatusCode.ServiceUnavailable);

        await Cluster.GetDisk(node).FreeAsync();
        await Cluster.WaitUntilHealthyAsync();
        await Cluster.AssertHasAllValuesAsync(node);
    }

    [Fact]
    public async Task The_cluster_resumes_after_all_disks_were_full()
    {
        // The first node to halt ends all writes, and leadership can move while the disks are being filled.
        await AssertReportsFullDiskAsync(await FillUntilHaltedAsync([.. Cluster.Nodes]));

        await Task.WhenAll(Cluster.Nodes.Select(node => Cluster.GetDisk(node).FreeAsync()));

        await Cluster.WriteAsync(keyCount: 20);
        await Cluster.WaitUntilHealthyAsync();
        foreach (var node in Cluster.Nodes)
        {
            await Cluster.AssertHasAllValuesAsync(node);
        }
    }

    private static async Task AssertReportsFullDiskAsync(ProcessNode node)
    {
        await node.WaitForAlarmAsync("disk_full");
        var health = (await node.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.ServiceUnavailable);
        Assert.StartsWith($"The disk of {node.Id} is full", health.GetString("detail"));
        Assert.Equal(HttpStatusCode.OK, (await node.Client.FetchAsync("/alive")).Status);
        Assert.Contains("kvstore_alarm", (await node.Client.FetchAsync("/metrics")).Text);
    }

    // RocksDB allocates its write-ahead log in advance, so a node notices only after some megabytes. The quota would
    // refuse a SET before that, but not the rotation of a list, which logs an element and adds no data.
    private async Task<ProcessNode> FillUntilHaltedAsync(params ProcessNode[] nodes)
    {
        var value = Cluster.Written["key0001"];
        Assert.Equal(":2", await Cluster.Leader.ExecuteAsync($"RPUSH list {value} {value}"));
        ProcessNode? halted = null;
        await Eventually.IsTrueAsync($"{string.Join(" or ", nodes.Select(node => node.Id))} to halt", async () =>
        {
            Array.ForEach(nodes, node => Cluster.GetDisk(node).Fill());
            foreach (var candidate in Cluster.Nodes)
            {
                await candidate.ExecuteAsync("LMOVE list list LEFT RIGHT");
            }

            foreach (var node in nodes)
            {
                var status = await node.Client.FetchAsync("/replication");
                halted ??= status.Text.Contains("disk_full", StringComparison.Ordinal) ? node : null;
            }

            return halted is not null;
        });
        return halted!;
    }
}
