using KvStore.Node.Execution;
using KvStore.Raft;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests how the leader of a simulated cluster orders a bulk load and the writes of other clients.</summary>
public sealed class BulkLoadTests
{
    private const int ShareBytes = 2_000;

    private readonly Scenario _cluster = new(limits: new RaftLimits { MaxMessageBytes = 2 * ShareBytes });
    private readonly List<(string Name, WriteResult Result)> _results = [];

    private Machine Leader => _cluster.World.GetMachine("leader");

    [Theory]
    [InlineData(BulkLoad.Blobs, true, true, "a other b c")]
    [InlineData(BulkLoad.Rows, false, true, "a other b c")]
    [InlineData(BulkLoad.Overwrites, true, true, "a other b c")]
    [InlineData(BulkLoad.Blobs, true, false, "a b c other")]
    [InlineData(BulkLoad.None, true, true, "a b c other")]
    public void The_write_of_a_known_client_overtakes_what_a_bulk_load_has_queued(
        BulkLoad bulkLoad, bool isPipelined, bool hasWritten, string order)
    {
        Leader.Disk.BulkLoad = bulkLoad;
        var load = isPipelined ? new CommandPipeline() : null;
        var other = isPipelined ? new CommandPipeline() : null;
        Submit("earlier", hasWritten ? 1 : ShareBytes, other);
        _cluster.Wait(1);
        Submit("the end of an earlier burst", valueBytes: 1, other);
        _cluster.Wait(1);
        _results.Clear();

        Array.ForEach(["a", "b", "c"], name => Submit(name, ShareBytes, load));
        Submit("other", valueBytes: 1, other);
        _cluster.Wait(1);

        AssertLogged(order);
    }

    [Theory]
    [InlineData(0.02, 0.03, "a other b c")]
    [InlineData(0.02, 0.07, "a b other c")]
    [InlineData(0.2, 0.35, "a b other c")]
    public void A_bulk_load_rests_for_twice_as_long_as_its_iteration_took_within_a_limit(
        double syncSeconds, double otherAfterSeconds, string order)
    {
        Leader.Disk.BulkLoad = BulkLoad.Blobs;
        Submit("earlier", valueBytes: 1, pipeline: null);
        _cluster.Wait(1);
        _results.Clear();
        Leader.SyncTime = TimeSpan.FromSeconds(syncSeconds);

        Array.ForEach(["a", "b", "c"], name => Submit(name, ShareBytes, pipeline: null));
        _cluster.Wait(otherAfterSeconds);
        Submit("other", valueBytes: 1, pipeline: null);
        _cluster.Wait(2);

        AssertLogged(order);
    }

    [Fact]
    public void The_small_writes_of_a_client_do_not_add_up_to_a_load_during_a_rest()
    {
        Leader.Disk.BulkLoad = BulkLoad.Blobs;
        var other = new CommandPipeline();
        Submit("earlier", valueBytes: 1, other);
        _cluster.Wait(1);
        Leader.SyncTime = TimeSpan.FromSeconds(0.05);
        Array.ForEach(["a", "b"], name => Submit(name, ShareBytes, pipeline: null));
        _cluster.Wait(0.01);
        Leader.SyncTime = TimeSpan.FromSeconds(0.001);
        _cluster.Wait(0.05);

        for (var i = 0; i < 5; i++)
        {
            Submit($"other {i}", ShareBytes / 20, other);
            _cluster.Wait(0.015);
        }

        _cluster.Wait(1);
        Assert.Equal(default, other.LoadsUntil);
    }

    [Fact]
    public void A_write_that_waits_for_its_pipeline_runs_only_once()
    {
        Leader.Disk.BulkLoad = BulkLoad.Blobs;
        Submit("earlier", valueBytes: 1, pipeline: null);
        _cluster.Wait(1);
        var executionsBefore = Leader.Replica!.Writes.Executor.WriteExecutions;
        var load = new CommandPipeline();

        Array.ForEach(["a", "b", "c"], name => Submit(name, 20_000, load));
        _cluster.Wait(1);

        Assert.Equal(4, _results.Count(pair => pair.Result is WriteResult.Success));
        Assert.Equal(3, Leader.Replica.Writes.Executor.WriteExecutions - executionsBefore);
    }

    private void AssertLogged(string order)
    {
        var logged = _results.OrderBy(pair => Assert.IsType<WriteResult.Success>(pair.Result).Index);
        Assert.Equal(order, string.Join(' ', logged.Select(pair => pair.Name)));
    }

    private void Submit(string name, int valueBytes, CommandPipeline? pipeline)
    {
        var command = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = txn => txn.Put(Encoding.UTF8.GetBytes(name), new byte[valueBytes]),
            Pipeline = pipeline,
        };
        Leader.Propose(command, result => _results.Add((name, result)));
    }
}
