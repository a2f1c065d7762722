using System.Buffers;
using KvStore.Node.Peers;

namespace KvStore.Tests.Simulation;

/// <summary>
/// The cost of an election must not grow with the number of past terms. Otherwise an idle cluster with a flapping
/// leader would keep getting slower.
/// </summary>
public sealed class ElectionCostTests
{
    private long _bytesSent;
    private long _bytesStored;

    [Fact]
    public void The_two_hundredth_election_costs_about_as_much_as_the_tenth()
    {
        var cluster = new Scenario();
        MeasureBytes(cluster.World);

        var sent = new List<long>();
        var stored = new List<long>();
        for (var election = 1; election <= 200; election++)
        {
            _bytesSent = 0;
            _bytesStored = 0;
            RunElection(cluster);
            sent.Add(_bytesSent);
            stored.Add(_bytesStored);
        }

        Assert.InRange(Median(sent[^10..]), 0, Median(sent[5..15]) * 2);
        Assert.InRange(Median(stored[^10..]), 0, Median(stored[5..15]) * 2);
    }

    private static void RunElection(Scenario cluster)
    {
        var oldLeader = cluster.World.Leader!;
        var oldTerm = oldLeader.Replica!.Raft.Term;
        oldLeader.Post(replica => replica.Policies.Leadership.Resign());
        while (!HasCommittedInNewTerm(cluster.World.Leader?.Replica!.Raft))
        {
            cluster.Wait(0.1);
        }

        bool HasCommittedInNewTerm(RaftStatus? leader) =>
            leader is not null && leader.Term != oldTerm && leader.CommitIndex >= leader.LastIndex;
    }

    private static long Median(List<long> values) => values.Order().ElementAt(values.Count / 2);

    private void MeasureBytes(World world)
    {
        var buffer = new ArrayBufferWriter<byte>();
        world.Network.Filter = (_, _, message) =>
        {
            buffer.ResetWrittenCount();
            MessageCodec.Write(message, buffer);
            _bytesSent += buffer.WrittenCount;
            return true;
        };
        foreach (var machine in world.Machines)
        {
            machine.Disk.OnBatchDurable +=
                batch => _bytesStored += batch.Sum(change => change.Key.Length + change.Value.Length);
        }
    }
}
