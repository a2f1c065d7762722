using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Scenarios with a large write on a slow link (Rule 18). All sizes are scaled down: the write has 60 fragments, and
/// the leader needs 30 s to send it to five followers, which is far longer than any timeout.
/// </summary>
public sealed class LargeWriteTests
{
    private const double TransferSeconds = 30;

    private readonly Scenario _cluster = new(writeQuorum: 3, limits: new RaftLimits
    {
        MaxEntryBytes = 2_000,
        FragmentBytes = 1_000,
        MinWindowFragments = 2,
        MaxMessageBytes = 1_000,
        MinWindowBytes = 2_000,
        RetainedLogBytes = 4_000,
    });

    private readonly Dictionary<ulong, WriteResult> _results = [];
    private ulong _lastId = 1_000;

    public LargeWriteTests() => _cluster.World.Network.UplinkBytesPerSecond = 10_000;

    [Fact]
    public void Small_writes_continue_and_no_election_starts_during_a_large_write()
    {
        var term = _cluster.GetRaft("leader").Term;
        var large = SubmitLarge("large");
        for (var i = 0; i < 10; i++)
        {
            var small = Submit("small", KeyOperation.Put);
            _cluster.Wait(2);
            Assert.IsType<WriteResult.Success>(_results[small]);
        }

        Assert.DoesNotContain(large, _results.Keys);
        _cluster.Wait(TransferSeconds);
        Assert.IsType<WriteResult.Success>(_results[large]);
        Assert.All(_cluster.World.Machines, machine => Assert.Equal(term, machine.Replica!.Raft.Term));
        Simulation.AssertConvergence(_cluster.World);
    }

    [Fact]
    public void Small_writes_wait_for_a_large_one_once_their_logged_replies_take_too_much_memory()
    {
        var cluster = new Scenario(limits: _cluster.World.Options.Limits with { MaxPendingBytes = 8_000 });
        cluster.World.Network.UplinkBytesPerSecond = 10_000;
        cluster.Submit("leader", new SimulatedCommand(1, [("large", KeyOperation.ChangeScores)], MemberBytes: 10_000));
        var successCount = 0;
        for (var session = 1; session <= 10; session++)
        {
            var command = new SimulatedCommand(++_lastId, [("small", KeyOperation.Put)]);
            var receipts = new ReceiptWriter(new RelayAttempt(session, Number: 1, cluster.GetRaft("leader").Term));
            var knowledge = cluster.World.Oracle.CaptureClientKnowledge(command.Keys);
            var relayed = new RelayedExecution(command, knowledge, 1, receipts) { PaddedBytes = 1_500 };
            cluster.Submit("leader", command, _ => successCount++, relayed);
            cluster.Wait(2);
        }

        Assert.InRange(successCount, 1, 8_000 / 1_500);
        cluster.Wait(TransferSeconds);
        Assert.Equal(10, successCount);
    }

    [Fact]
    public void A_large_write_to_a_key_that_keeps_changing_succeeds()
    {
        var large = SubmitLarge("hot");
        for (var i = 0; i < 2 * TransferSeconds; i++)
        {
            _cluster.Wait(1);
            Submit("hot", KeyOperation.ChangeScores);
        }

        _cluster.Wait(TransferSeconds);
        Assert.Contains(large, _results.Keys);
        Assert.All(_results.Values, result => Assert.IsType<WriteResult.Success>(result));
        Simulation.AssertConvergence(_cluster.World);
    }

    [Theory]
    [InlineData("leader")]
    [InlineData("follower1")]
    public void A_large_write_succeeds_although_keys_that_it_has_read_keep_expiring(string reader)
    {
        var keys = Enumerable.Range(1, 20).Select(i => $"expiring{i}").ToList();
        foreach (var (position, key) in keys.Index())
        {
            var ttlMs = 10_000 * (position + 1);
            _cluster.Submit("leader", new SimulatedCommand(++_lastId, [(key, KeyOperation.Put)], ttlMs));
        }

        _cluster.Wait(5);
        var leader = _cluster.World.Leader!;
        var large = new SimulatedCommand(++_lastId, [("large", KeyOperation.ChangeScores)], MemberBytes: 10_000);
        var write = large.ToPendingCommand();
        var aliveCount = 0;
        var command = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = write.Execute + (txn => aliveCount = CountAlive(txn)),
            Fingerprint = write.Fingerprint,
        };
        leader.Propose(command, result => _results[large.Id] = result);
        _cluster.Wait(TransferSeconds);

        // It has found the key alive that this read would report as expired.
        var isAnswered = false;
        _cluster.World.GetMachine(reader).Read(
            txn => CountAlive(txn), ReadConsistency.Lease, _ => isAnswered = true, usesIndex: reader != "leader");
        _cluster.Wait(1);
        Assert.False(isAnswered);

        _cluster.Wait(TransferSeconds);
        Assert.IsType<WriteResult.Success>(_results[large.Id]);
        Assert.Equal(keys.Count - 1, aliveCount);
        Assert.True(isAnswered);

        int CountAlive(Transaction txn) => keys.Count(key => txn.Read(KeyName.ToBytes(key)).Value is not null);
    }

    [Fact]
    public void Large_writes_take_turns_and_survive_the_deletion_of_all_keys()
    {
        ulong[] large = [SubmitLarge("a"), SubmitLarge("b")];
        _cluster.Wait(5);
        Submit("any", KeyOperation.DeleteAll);
        _cluster.Wait(3 * TransferSeconds);

        Assert.All(large, id => Assert.IsType<WriteResult.Success>(_results[id]));
        Simulation.AssertConvergence(_cluster.World);
    }

    [Fact]
    public void A_large_write_that_loses_its_leader_is_rejected_and_has_no_effect()
    {
        var large = SubmitLarge("large");
        _cluster.Wait(10);
        _cluster.Partition("follower1 follower2 follower3 follower4 follower5");
        _cluster.Wait(10);
        _cluster.AssertWritesResume();
        _cluster.Heal();

        Assert.IsType<WriteResult.Rejected>(_results[large]);
        Simulation.AssertConvergence(_cluster.World);
        Assert.Null(_cluster.World.Leader!.Store!.State.LogTail.Read("large"u8).Value);
    }

    [Fact]
    public void Followers_that_restart_or_lose_their_disk_get_a_large_write_from_the_log_or_a_snapshot()
    {
        var large = SubmitLarge("large");
        _cluster.Wait(10);
        _cluster.Crash("follower1");
        _cluster.Start("follower1");
        _cluster.Wait(TransferSeconds);
        Assert.IsType<WriteResult.Success>(_results[large]);

        _cluster.Write("leader", count: 200); // These push the large write out of the log.
        var largestChunkBytes = 0;
        _cluster.World.Network.Filter = (_, _, message) =>
        {
            var bytes = (message.Payload as SnapshotChunk)?.CalculateSize() ?? 0;
            largestChunkBytes = Math.Max(largestChunkBytes, bytes);
            return true;
        };
        _cluster.RestartWithEmptyDisk("follower2");

        Simulation.AssertConvergence(_cluster.World);
        Assert.InRange(largestChunkBytes, 1_000, 4_000);
    }

    // Three members of a sorted set, each of which is stored twice.
    private ulong SubmitLarge(string key) => Submit(key, KeyOperation.ChangeScores, memberBytes: 10_000);

    private ulong Submit(string key, KeyOperation operation, int memberBytes = 1)
    {
        var id = ++_lastId;
        var command = new SimulatedCommand(id, [(key, operation)], RequiresCommit: true, MemberBytes: memberBytes);
        _cluster.Submit("leader", command, result => _results[id] = result);
        return id;
    }
}
