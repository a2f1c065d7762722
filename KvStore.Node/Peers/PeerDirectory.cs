using KvStore.Client;

namespace KvStore.Node.Peers;

/// <summary>
/// The other nodes that this node knows: the members of its configuration, and non-members that have connected or were
/// members once. This class is thread-safe, and reading it takes no lock.
/// </summary>
/// <param name="ownId">The ID of this node.</param>
/// <param name="configured">The entries of <c>NODES</c>.</param>
internal sealed class PeerDirectory(string ownId, IReadOnlyList<NodeAddress> configured, TimeProvider time)
{
    // Non-members are kept, because a published status can still name one. This bounds their number.
    private const int MaxNodes = 64;

    private readonly Lock _gate = new();
    private volatile RemoteNode[] _all = [];
    private volatile RemoteNode[] _members = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>All known nodes.</summary>
    public ReadOnlySpan<RemoteNode> All => _all;

    /// <summary>The other members, in the order of the configuration.</summary>
    public IReadOnlyList<RemoteNode> Members => _members;

    /// <summary>Completes at the next call of <see cref="SetMembers"/>.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    /// <summary>Returns the node with an ID; null for this node's own ID and for an unknown one.</summary>
    public RemoteNode? Find(string? id)
    {
        foreach (var node in _all)
        {
            if (node.Id == id)
            {
                return node;
            }
        }

        return null;
    }

    /// <summary>Returns the node with an ID, which becomes known as a non-member if it is new.</summary>
    /// <returns>Null if too many non-members are connected.</returns>
    public RemoteNode? FindOrAdd(string id)
    {
        lock (_gate)
        {
            if (_all.Length >= MaxNodes && Find(id) is null)
            {
                var oldest = Array.Find(_all, static node => node is { IsMember: false, Connection: null });
                if (oldest is null)
                {
                    return null;
                }

                _all = Array.FindAll(_all, node => node != oldest);
            }

            return Find(id) ?? Add(id);
        }
    }

    /// <summary>
    /// Replaces the members. The connection to a former member stays open, because that node has yet to learn of its
    /// removal.
    /// </summary>
    public void SetMembers(IEnumerable<Member> members)
    {
        lock (_gate)
        {
            RemoteNode[] current = [.. members.Where(member => member.NodeId != ownId).Select(Update)];
            foreach (var node in _all)
            {
                node.IsMember = current.Contains(node);
            }

            _members = current;
        }

        Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
    }

    private RemoteNode Update(Member member)
    {
        var node = Find(member.NodeId) ?? Add(member.NodeId);
        var address = SelectAddress(member);
        if (address != node.Address)
        {
            if (member.WasAdded && node.Address is not null)
            {
                node.Connection?.Abort(); // The ID has been reused, and this might be its previous owner.
                node.LastKnownIp = null;
            }

            node.Address = address;
            node.ResolvedAddress = null;
        }

        node.WasAdded = member.WasAdded;
        return node;
    }

    // NODES overrides the log for the nodes that bootstrapped the cluster, so that all of them can move at once. It
    // says nothing about an added member, even one that reuses an ID.
    private Uri? SelectAddress(Member member)
    {
        if (!member.WasAdded && configured.FirstOrDefault(node => node.Id == member.NodeId) is { } entry)
        {
            return entry.Address;
        }

        return NodeAddress.ParseUrl(member.Url);
    }

    private RemoteNode Add(string id)
    {
        var node = new RemoteNode(id, ownId, time);
        _all = [.. _all, node];
        return node;
    }
}
