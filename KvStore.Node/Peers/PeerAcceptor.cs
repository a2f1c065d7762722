using System.IO.Pipelines;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Peers;

/// <summary>Decides which nodes may connect to this one, and serves the connections that it accepts.</summary>
internal sealed class PeerAcceptor(
    NodeOptions options,
    NodeStatus nodeStatus,
    PeerDirectory peers,
    PeerConnectionManager connections,
    Handshaker handshaker,
    AdvertisedAddresses addresses,
    TimeProvider time)
{
    private static readonly TimeSpan LivenessPollInterval = TimeSpan.FromMilliseconds(50);

    // A node that is not in this node's configuration can be a leader that was added while this node was behind. Its
    // certificate proves little if a public CA has issued it, so it must then know the token as well.
    private bool TrustsUnknownHosts =>
        options.PeerToken is not null
        || options.Certificates is { HasOwnCa: true }
        || nodeStatus.Current.ClusterId is null;

    /// <summary>Decides on another node's upgrade request and, if it is accepted, serves the connection.</summary>
    /// <param name="hasSecret">Whether the request presented the peers' token, or none is required.</param>
    /// <param name="upgrade">Sends the response, and returns the connection.</param>
    /// <returns>
    /// Null once an accepted connection has closed; otherwise the refusal. Its status is 503 if the request can succeed
    /// later, and 410 if another node has the sender's ID, or the sender's cluster has been recovered.
    /// </returns>
    public async Task<ApiProblem?> AcceptAsync(HttpContext context, bool hasSecret, Func<Task<IDuplexPipe>> upgrade)
    {
        var request = Handshake.Read(name => context.Request.Headers[name]);
        var member = peers.Find(request.From) is { IsMember: true } known ? known : null;
        var identityError = ValidateIdentity(request, hasSecret);

        // A member that is not connected can be a survivor that has yet to be moved. The answer grants nothing, so the
        // sender needs no certificate for an address that this node has forgotten.
        if (identityError is null
            && member is not { Connection: null }
            && nodeStatus.Current is { FormerClusterIds: { } formerIds } status
            && formerIds.Contains(request.ClusterId))
        {
            context.Response.Headers[Handshake.SuccessorHeader] = status.ClusterId;
            return new ApiProblem(
                StatusCodes.Status410Gone,
                $"Cluster {request.ClusterId} has been recovered without {request.From}, and {options.NodeId} belongs "
                + $"to its successor {status.ClusterId}.");
        }

        var error = ValidateCertificate(context, request, member)
            ?? identityError
            ?? handshaker.ValidateFormat(request, request.From)
            ?? handshaker.ValidateCluster(request, request.From)
            ?? handshaker.ValidateNodeList(request);
        if (error is not null)
        {
            // Both nodes record it, because the operator might inspect either one. A member that is connected has
            // dialed this address for another node, which is not a problem of this one.
            if (member is { Connection: null })
            {
                member.RecordRefusal(error);
            }

            return new ApiProblem(hasSecret ? StatusCodes.Status409Conflict : StatusCodes.Status401Unauthorized, error);
        }

        if (member is not null && IsPreviousOwner(request, member))
        {
            return new ApiProblem(
                StatusCodes.Status410Gone,
                $"The member {member.Id} is at {member.Address}, and not at {request.PeerUrl}. If this is a removed "
                + "node whose ID has been reused, stop it. To move a member, remove it and add it again.");
        }

        if (peers.FindOrAdd(request.From) is not { } peer)
        {
            return ApiProblem.Unavailable($"Too many nodes are connected to {options.NodeId}.");
        }

        var claim = new ConnectionSlot.Claim();
        try
        {
            if (await ClaimSlotAsync(peer, claim, request, context.RequestAborted) is { } refusal)
            {
                return refusal;
            }

            foreach (var (name, value) in handshaker.Create(peer).ToHeaders())
            {
                context.Response.Headers[name] = value;
            }

            handshaker.Apply(peer, request, context.Connection.RemoteIpAddress);
            await connections.RunAsync(peer, claim, request, await upgrade());
            return null;
        }
        finally
        {
            peer.Slot.Release(claim);
        }
    }

    private async Task<ApiProblem?> ClaimSlotAsync(
        RemoteNode peer, ConnectionSlot.Claim claim, Handshake request, CancellationToken aborted)
    {
        var arrivedAt = time.GetTimestamp();
        while (true)
        {
            switch (peer.Slot.Accept(claim, request.ProcessId, request.Sequence, arrivedAt))
            {
                case ConnectionSlot.Decision.Accepted:
                    return null;
                case ConnectionSlot.Decision.Superseded:
                    return ApiProblem.Unavailable($"{options.NodeId} is connecting to {peer.Id} already.");
                case ConnectionSlot.Decision.Duplicate:
                    return new ApiProblem(
                        StatusCodes.Status409Conflict,
                        $"There are two nodes named {peer.Id}: stop one, or give it another NODE_ID.");
                default:
                    await Task.Delay(LivenessPollInterval, time, aborted);
                    break;
            }
        }
    }

    // With TLS, a node's certificate must be valid for the host at which this node would dial it. A node that has been
    // added or has moved without this node's knowledge names that host itself.
    private string? ValidateCertificate(HttpContext context, Handshake request, RemoteNode? member)
    {
        if (addresses.GetPeerUrl().Scheme == Uri.UriSchemeHttp || !NodeAddress.IsValidId(request.From))
        {
            return null;
        }

        if (!context.Request.IsHttps)
        {
            return $"{request.From} connected without TLS: the address of every node must use https://.";
        }

        var address = TrustsUnknownHosts && (member is null || request.CommitIndex > nodeStatus.Current.CommitIndex)
            ? request.PeerUrl ?? member?.Address
            : member?.Address;
        if (address is null)
        {
            return $"{options.NodeId} does not know {request.From}, and cannot authenticate it: "
                + "set CLUSTER_SECRET or TLS_CA_CERT_FILE on every node.";
        }

        return options.Certificates?.GetValidationError(
            context.Features.Get<RemoteCertificate>(), request.From, address.Host);
    }

    private string? ValidateIdentity(Handshake request, bool hasSecret)
    {
        var self = options.NodeId;
        if (!hasSecret)
        {
            var setting = options.ClusterSecret is null ? "CLUSTER_SECRET or REDIS_PASSWORD" : "CLUSTER_SECRET";
            return $"{request.From} and {self} have different secrets: give every node the same {setting}.";
        }

        if (!NodeAddress.IsValidId(request.From))
        {
            return "The request does not name the node that sent it.";
        }

        return request.To != self || request.From == self
            ? $"{request.From} expected {request.To} at this address, but this is {self}: correct the address."
            : null;
    }

    // A node that has committed more than this one can instead be the next owner of the ID.
    private bool IsPreviousOwner(Handshake request, RemoteNode member) =>
        member is { WasAdded: true, Address: { } address }
        && request.PeerUrl?.Authority != address.Authority
        && request.CommitIndex <= nodeStatus.Current.CommitIndex;
}
