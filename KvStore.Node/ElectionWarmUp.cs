using KvStore.Node.Peers;
using KvStore.Storage;

namespace KvStore.Node;

/// <summary>
/// Runs the code of a candidate and a leader ahead of time. A follower has never run it, and would otherwise compile
/// hundreds of methods during a failover, while clients wait. Nothing here touches the node, its disk or the network.
/// </summary>
internal static class ElectionWarmUp
{
    private static readonly TimeSpan StepTime = TimeSpan.FromMilliseconds(100);

    /// <summary>Lets three Raft nodes in memory elect a leader, transfer leadership, and lose that leader.</summary>
    /// <returns>The term of the last leader.</returns>
    public static long Run()
    {
        string[] ids = ["a", "b", "c"];
        var nodes = ids.ToDictionary(id => id, id => new RaftNode(
            new RaftOptions { NodeId = id, Nodes = ids, PreferredLeader = "", MaxDelayMs = 0 },
            storeId: id,
            new HardState(),
            new LogBounds(FirstIndex: 1, LastIndex: 0, AppliedIndex: 0, TimeMs: 0, []),
            new Random(0)));
        foreach (var (id, node) in nodes)
        {
            Array.ForEach([.. ids.Except([id])], peer => node.SetConnected(peer, true, FormatVersions.Latest));
        }

        var now = TimeSpan.Zero;
        RunSteps(20);
        nodes["a"].TransferLeadership("b", new(LeaderChangeReason.Stopping, ""));
        RunSteps(10);
        nodes.Remove("b");
        RunSteps(40);
        return nodes["a"].Status.Term;

        void RunSteps(int count)
        {
            for (var i = 0; i < count; i++)
            {
                now += StepTime;
                foreach (var id in nodes.Keys)
                {
                    RunStep(nodes, id, now);
                }
            }
        }
    }

    private static void RunStep(Dictionary<string, RaftNode> nodes, string id, TimeSpan now)
    {
        nodes[id].Tick(now, wallClockMs: 0);
        var ready = nodes[id].Ready();
        foreach (var request in ready.SendRequests)
        {
            var withEntries = (request as SendRequest.Entries)?.CreateMessage(new EntriesPayload(), payloadBytes: 0);
            Deliver(request.To, withEntries ?? ((SendRequest.WithoutPayload)request).Message);
        }

        foreach (var (to, message) in ready.MessagesAfterSync)
        {
            Deliver(to, message);
        }

        nodes[id].Advance(syncTime: TimeSpan.Zero);
        _ = nodes[id].NextTimer;
        _ = nodes[id].Status.PreviousLeaseExpiresAt;

        void Deliver(string to, Message message)
        {
            var frame = new ArrayBufferWriter<byte>();
            MessageCodec.Write(message, frame);
            var received = new ReadOnlySequence<byte>(frame.WrittenMemory);
            if (MessageCodec.TryRead(ref received, out var decoded))
            {
                nodes.GetValueOrDefault(to)?.Step(id, decoded!);
            }
        }
    }
}
