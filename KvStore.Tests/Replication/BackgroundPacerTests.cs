using KvStore.Node.Runtime;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Replication;

public sealed class BackgroundPacerTests
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(100);

    private readonly ManualTimestamps _time = new();
    private readonly BackgroundPacer _pacer;

    public BackgroundPacerTests() => _pacer = new(_time);

    [Theory]
    [InlineData(0, 0, 0, 0)]
    [InlineData(0, 10, 0, 32)]
    [InlineData(1_000, 0, 0, 320)]
    [InlineData(100_000, 0, 0, 3_200)]
    [InlineData(0, 1, 8 << 20, 3_200)]
    public void Work_rests_in_proportion_to_the_clients_reads_and_writes(int reads, int writes, int bytes, int restMs)
    {
        RunSecond(reads, writes, bytes);

        Assert.Equal(restMs, _pacer.TakeRest(BackgroundWork.Backup, Step).TotalMilliseconds, tolerance: 1);
    }

    [Fact]
    public void The_load_outlasts_a_gap_between_bursts_but_not_the_clients()
    {
        RunSecond(writes: 1_000);
        RunSecond();
        Assert.True(_pacer.IsBusy);

        RunSecond();

        Assert.False(_pacer.IsBusy);
    }

    [Fact]
    public void A_stall_of_the_loop_does_not_hide_the_load()
    {
        _time.Advance(TimeSpan.FromSeconds(10));

        RunSecond(reads: 200_000);

        Assert.Equal(1, _pacer.Load);
    }

    [Fact]
    public void Two_kinds_of_work_share_the_budget()
    {
        RunSecond(writes: 1_000);
        var alone = _pacer.TakeRest(BackgroundWork.Move, Step);
        Assert.Equal(alone, _pacer.TakeRest(BackgroundWork.Move, Step));

        _time.Advance(alone);
        var download = _pacer.TakeRest(BackgroundWork.Download, Step);
        Assert.Equal(2 * alone, _pacer.TakeRest(BackgroundWork.Move, Step));

        _time.Advance(download);
        Assert.Equal(alone, _pacer.TakeRest(BackgroundWork.Move, Step));
    }

    [Theory]
    [Trait(Speed.Trait, Speed.Medium)]
    [InlineData("GET k", "leader")]
    [InlineData("SET k v", "leader")]
    [InlineData("SET k v", "follower1")]
    public async Task Reads_and_writes_make_a_node_busy(string command, string node)
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        using var client = await cluster.Leader.ConnectRedisAsync();
        var pacer = cluster[node].Services.GetRequiredService<BackgroundPacer>();

        await Eventually.IsTrueAsync("the node to be busy", async () =>
        {
            await client.ExecutePipelineAsync([.. Enumerable.Repeat(command, 2_000)]);
            return pacer.IsBusy;
        });
    }

    private void RunSecond(int reads = 0, int writes = 0, int bytes = 0)
    {
        for (var i = 0; i < reads; i++)
        {
            _pacer.OnRead();
        }

        _pacer.OnWrites(writes, bytes);
        _time.Advance(TimeSpan.FromSeconds(1));
        _pacer.Sample();
    }
}
