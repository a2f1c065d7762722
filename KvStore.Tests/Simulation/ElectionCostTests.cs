using System.Buffers;
using KvStore.Node.Peers;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Elections cost the same, however many there were: else an idle cluster that flaps gets slower and slower.
/// </summary>
public sealed class ElectionCostTests
{
    private long _bytesSent;
    private long _bytesStored;

    [Fact]
    public void An_election_after_two_hundred_costs_what_it_did_after_ten()
    {
        var it = new Scenario();
        it.World.Network.Filter = (_, _, message) =>
        {
            var buffer = new ArrayBufferWriter<byte>();
            MessageCodec.Write(message, buffer);
            _bytesSent += buffer.WrittenCount;
            return true;
        };
        foreach (var machine in it.World.Machines)
        {
            var check = machine.Disk.OnBatchDurable;
            machine.Disk.OnBatchDurable = batch =>
            {
                check(batch);
                _bytesStored += batch.Sum(change => change.Key.Length + change.Value.Length);
            };
        }

        var costs = new List<(long Sent, long Stored)>();
        for (var election = 1; election <= 200; election++)
        {
            var term = it.World.Leader!.Replica!.Raft.Term;
            _bytesSent = 0;
            _bytesStored = 0;
            it.World.Leader.Post(replica => replica.Raft.TransferLeadership());
            while (it.World.Leader?.Replica!.Raft is not { } raft
                || raft.Term == term
                || raft.CommitIndex < raft.LastIndex)
            {
                it.Wait(0.1);
            }

            costs.Add((_bytesSent, _bytesStored));
        }

        var early = MedianOf(costs[5..15]);
        var late = MedianOf(costs[^10..]);
        Assert.InRange(late.Sent, 0, early.Sent * 2);
        Assert.InRange(late.Stored, 0, early.Stored * 2);
    }

    private static (long Sent, long Stored) MedianOf(List<(long Sent, long Stored)> costs)
    {
        var middle = costs.Count / 2;
        return (
            costs.Select(cost => cost.Sent).Order().ElementAt(middle),
            costs.Select(cost => cost.Stored).Order().ElementAt(middle));
    }
}
