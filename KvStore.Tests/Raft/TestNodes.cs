namespace KvStore.Tests.Raft;

/// <summary>Creates and drives bare <see cref="RaftNode"/> instances, without a store or a network.</summary>
internal static class TestNodes
{
    public const string ClusterId = "c";

    public static string StoreIdOf(string nodeId) => $"store {nodeId}";

    /// <summary>Creates a configuration without simulated lag. The first node is the preferred leader.</summary>
    public static ClusterConfig CreateConfig(string[] nodeIds, int writeQuorum) => new(
        ClusterId,
        new ClusterSettings(writeQuorum, MinDelayMs: 0, MaxDelayMs: 0, PreferredLeader: nodeIds[0]),
        [.. nodeIds.Select(id => new Member(id, StoreIdOf(id)))]);

    /// <summary>Creates a follower that is connected to all peers and has committed its entries of term 1.</summary>
    public static RaftNode CreateFollower(string nodeId, ClusterConfig config, long term = 1, long lastIndex = 1)
    {
        var options = new RaftOptions { NodeId = nodeId, Nodes = [.. config.Members.Select(node => node.NodeId)] };
        var hardState = new HardState(term, ClusterId: ClusterId, CommitIndex: lastIndex)
        {
            Terms = [new TermStart(1, 1)],
            Configs = [new ConfigEntry(1, config)],
        };
        var bounds = new LogBounds(FirstIndex: 1, lastIndex, AppliedIndex: lastIndex, TimeMs: 0, [(lastIndex, 100)]);
        var node = new RaftNode(options, StoreIdOf(nodeId), hardState, bounds, new Random(1));
        node.Tick(TimeSpan.Zero, wallClockMs: 0);
        foreach (var peer in node.Status.Peers)
        {
            node.SetConnected(peer.Id, isConnected: true);
        }

        return node;
    }

    /// <summary>Delivers a message with the header that the sender would have added.</summary>
    public static void Receive(this RaftNode node, string from, long term, Message message) =>
        node.Step(
            from, message with { ClusterId = ClusterId, Term = term, StoreId = StoreIdOf(from), CommitIndex = 1 });

    /// <summary>Finishes a step as a driver would, with empty payloads.</summary>
    public static (List<(string To, Message Message)> Sent, List<LogChange> LogChanges) FinishStep(this RaftNode node)
    {
        var ready = node.Ready();
        var sent = ready.SendRequests
            .Select(request => (request.To, CreateMessage(request)))
            .Concat(ready.MessagesAfterSync)
            .ToList();
        var logChanges = ready.LogChanges.ToList();
        node.Advance(syncTime: TimeSpan.Zero);
        return (sent, logChanges);
    }

    private static Message CreateMessage(SendRequest request) => request switch
    {
        SendRequest.WithoutPayload plain => plain.Message,
        SendRequest.Entries entries => entries.CreateMessage(payload: "", payloadBytes: 0),
        _ => throw new NotSupportedException("These nodes have no state machine to take a snapshot of."),
    };
}
