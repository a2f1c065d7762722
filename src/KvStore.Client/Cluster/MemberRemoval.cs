using System.Net;

namespace KvStore.Client;

/// <summary>A request to remove a member, which can be repeated if its response is lost.</summary>
/// <param name="id">The member's node ID.</param>
public sealed class MemberRemoval(string id)
{
    private bool _mayHaveRemoved;

    /// <summary>Makes one attempt, and returns the remaining members once the removal is complete.</summary>
    /// <param name="client">Sends the request.</param>
    /// <param name="node">The node to ask, with the status that it has just reported.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    /// <exception cref="NodeException">The attempt has failed. 404: the ID was no member to begin with.</exception>
    public async Task<MembersInfo> SendAsync(NodeClient client, NodeResponse node, CancellationToken cancellationToken)
    {
        var isRepetition = _mayHaveRemoved;
        _mayHaveRemoved |= node.FindMember(id) is not null;
        try
        {
            return await client.RemoveMemberAsync(node.Address, id, cancellationToken);
        }
        catch (NodeException e) when (isRepetition && e.StatusCode == HttpStatusCode.NotFound)
        {
            // An earlier attempt has succeeded, and only its response was lost.
            return await client.GetMembersAsync(node.Address, cancellationToken);
        }
    }
}
