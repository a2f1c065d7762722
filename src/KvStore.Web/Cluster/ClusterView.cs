using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>An immutable snapshot of the latest poll of every node.</summary>
/// <param name="Nodes">The members, in the order in which the cluster lists them.</param>
public sealed record ClusterView(IReadOnlyList<NodeView> Nodes)
{
    /// <summary>
    /// The leader with the highest term, which Election Safety makes unique, or null if no node reports being leader.
    /// </summary>
    public NodeView? Leader { get; } = Nodes.Where(node => node.IsLeader).MaxBy(node => node.Status!.Term);

    /// <summary>The number of followers that can count toward the write quorum.</summary>
    public int FollowerCount { get; } = Math.Max(0, Nodes.Count(node => !node.IsLearner) - 1);

    /// <summary>Returns the member with an ID, or null if there is none.</summary>
    public NodeView? Find(string name) => Nodes.FirstOrDefault(node => node.Name == name);

    /// <summary>Returns the nodes that report <paramref name="leader"/> as their leader.</summary>
    public IEnumerable<NodeView> GetFollowers(NodeView leader) =>
        Nodes.Where(node => !node.IsLeader && node.Status?.Leader == leader.Name);

    /// <summary>Returns whether <paramref name="leader"/> needs followers, and no voter reports it as leader.</summary>
    public bool IsIsolated(NodeView leader) => FollowerCount > 0 && GetFollowers(leader).All(node => node.IsLearner);

    /// <summary>Returns a follower's progress as seen by <see cref="Leader"/>.</summary>
    /// <returns>Null if there is no leader, or if <paramref name="follower"/> is the leader.</returns>
    public FollowerInfo? GetProgress(NodeView follower) =>
        Leader?.Status!.Followers?.FirstOrDefault(progress => progress.Id == follower.Name);

    /// <summary>Returns a node's browser-facing URL, as reported by a peer that is connected to it.</summary>
    /// <returns>Null if no peer is connected to the node.</returns>
    public string? GetPublicUrl(NodeView node)
    {
        if (GetProgress(node) is { State: not "unreachable" } progress)
        {
            return progress.Address;
        }

        return Nodes
            .SelectMany(reporter => reporter.Status?.Nodes ?? [])
            .FirstOrDefault(peer => peer.Id == node.Name && peer.Connected)?.Address;
    }
}
