namespace KvStore.SystemTests.Disk;

/// <summary>A leader whose disk fails or hangs, as the first process of a PID namespace, as in a container.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class FailedDiskTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(false, "leader is exiting because its disk failed")]
    [InlineData(true, "leader is exiting because its replication loop has been blocked")]
    public async Task The_node_exits_with_an_error_and_the_others_accept_writes(bool hangs, string message)
    {
        await using var cluster = new ProcessCluster(output) { Size = 3 };
        cluster.Leader.Wrapper = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"];
        await cluster.StartAsync();
        await cluster.WriteAsync(keyCount: 3);

        if (hangs)
        {
            cluster.Leader.SlowDownDisk(TimeSpan.FromHours(1));
        }
        else
        {
            cluster.Leader.FailDisk();
        }

        var logging = cluster.Log.WaitForAsync(message);
        while (!logging.IsCompleted)
        {
            await cluster.Leader.ExecuteAsync("INCR attempts", TimeSpan.FromSeconds(1));
        }

        await logging;
        cluster.Leader.KillTracers();
        Assert.Equal(1, await cluster.Leader.WaitForExitAsync());
        await cluster.WriteAsync(keyCount: 3);
        await cluster.StartAsync();
        await cluster.AssertHasAllValuesAsync(cluster.Leader);
    }
}
