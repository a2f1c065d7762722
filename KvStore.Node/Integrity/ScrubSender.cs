using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// Sends <see cref="ScrubMessage"/>s with the sender's cluster, term and store. A node also sends them to itself, so
/// that the leader's store is compared by the same code as any other.
/// </summary>
/// <param name="receive">Processes a message that this node has sent to itself, before the call returns.</param>
internal sealed class ScrubSender(
    string nodeId, NodeStore store, RaftStatus raft, IPeerNetwork network, Action<string, ScrubMessage> receive)
{
    /// <summary>Sends a message to all members, including this node.</summary>
    public void Broadcast(ScrubMessage message)
    {
        foreach (var peer in raft.Peers)
        {
            Send(peer.Id, message);
        }

        Send(nodeId, message);
    }

    public void Send(string to, ScrubMessage message)
    {
        message = message with { ClusterId = raft.ClusterId, Term = raft.Term, StoreId = store.StoreId };
        if (to == nodeId)
        {
            receive(nodeId, message);
        }
        else
        {
            network.Send(to, message);
        }
    }
}
