using System.IO.Pipelines;
using System.Net;
using KvStore.Client.Configuration;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Hosting.Server.Features;

namespace KvStore.Node.Peers;

/// <content>What this node tells another in the <see cref="Handshake"/>, and which nodes it lets connect.</content>
internal sealed partial class PeerConnectionManager
{
    private static readonly TimeSpan LivenessPollInterval = TimeSpan.FromMilliseconds(50);

    private readonly string _nodeIds = string.Join(',', options.Nodes);
    private readonly string _processId = Guid.NewGuid().ToString();
    private long _sequence;

    /// <summary>The URL at which Redis clients reach this node; empty if it has no Redis listener.</summary>
    /// <remarks>Redis clients are assumed to use the same host name as HTTP clients.</remarks>
    public string RedisUrl => (options.RedisPublicPort ?? loop.RedisPort) is { } port
        ? $"redis://{new Uri(GetPublicUrl()).Host}:{port}"
        : "";

    // A node that is not in this node's configuration can be a leader that was added while this node was behind. Its
    // certificate proves little if a public CA has issued it, so it must then know the token as well.
    private bool TrustsUnknownHosts =>
        options.PeerToken is not null || options.Certificates is { HasOwnCa: true } || loop.Status.ClusterId is null;

    /// <summary>Decides on another node's upgrade request and, if it is accepted, serves the connection.</summary>
    /// <param name="hasSecret">Whether the request presented the peers' token, or none is required.</param>
    /// <param name="upgrade">Sends the response, and returns the connection.</param>
    /// <returns>Null once an accepted connection has closed; otherwise why the request is refused.</returns>
    public async Task<Refusal?> AcceptAsync(HttpContext context, bool hasSecret, Func<Task<IDuplexPipe>> upgrade)
    {
        var request = Handshake.Read(name => context.Request.Headers[name]);
        var member = loop.FindPeer(request.From) is { IsMember: true } known ? known : null;
        var error = ValidateCertificate(context, request, member)
            ?? ValidateIdentity(request, hasSecret)
            ?? ValidateFormat(request, request.From)
            ?? ValidateNodeList(request);
        if (error is not null)
        {
            // Both nodes record it, because the operator might inspect either one. A member that is connected has
            // dialed this address for another node, which is not a problem of this one.
            if (member is { Connection: null })
            {
                member.RecordRefusal(error);
            }

            return new Refusal(hasSecret ? HttpStatusCode.Conflict : HttpStatusCode.Unauthorized, error);
        }

        if (member is not null && IsPreviousOwner(request, member))
        {
            return new Refusal(
                HttpStatusCode.Gone,
                $"The member {member.Id} is at {member.Address}, and not at {request.PeerUrl}. If this is a removed "
                + "node whose ID has been reused, stop it. To move a member, remove it and add it again.");
        }

        if (loop.PeerDirectory.FindOrAdd(request.From) is not { } peer)
        {
            return new Refusal(HttpStatusCode.ServiceUnavailable, $"Too many nodes are connected to {options.NodeId}.");
        }

        var claim = new ConnectionSlot.Claim();
        try
        {
            if (await ClaimSlotAsync(peer, claim, request, context.RequestAborted) is { } refusal)
            {
                return refusal;
            }

            foreach (var (name, value) in CreateHandshake(peer).ToHeaders())
            {
                context.Response.Headers[name] = value;
            }

            ApplyHandshake(peer, request, context.Connection.RemoteIpAddress);
            await RunConnectionAsync(peer, claim, await upgrade());
            return null;
        }
        finally
        {
            peer.Slot.Release(claim);
        }
    }

    private static string DescribeOutdatedNode(string nodeId) =>
        $"{nodeId} runs an older version than the others and cannot read their data format: upgrade it.";

    private async Task<Refusal?> ClaimSlotAsync(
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
                    return new Refusal(
                        HttpStatusCode.ServiceUnavailable, $"{options.NodeId} is connecting to {peer.Id} already.");
                case ConnectionSlot.Decision.Duplicate:
                    return new Refusal(
                        HttpStatusCode.Conflict,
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
        if (GetOwnAddress().Scheme == Uri.UriSchemeHttp || !NodeAddress.IsValidId(request.From))
        {
            return null;
        }

        if (!context.Request.IsHttps)
        {
            return $"{request.From} connected without TLS: the address of every node must use https://.";
        }

        var address = TrustsUnknownHosts && (member is null || request.CommitIndex > loop.Status.CommitIndex)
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

    // Rule 16. Both ends of a connection check, because the older one may not know that it is too old.
    private string? ValidateFormat(Handshake peer, string peerId)
    {
        // A node that replays the log of an upgraded cluster passes through older formats, and one that has no
        // configuration yet reports 0. So only an empty node refuses a peer for the format of its data.
        var wouldJoinOlderCluster = loop.Status.ClusterId is null
            && peer is { ClusterId: not null, WrittenFormat: > 0 and < FormatVersions.Oldest };
        if (peer.Format < FormatVersions.Oldest || wouldJoinOlderCluster)
        {
            return $"{peerId} has format {peer.WrittenFormat}, and {options.NodeId} needs format "
                + $"{FormatVersions.Oldest}: run {FormatVersions.UpgradeBuild} on all nodes first.";
        }

        if (peer.Format < loop.Visible.Format)
        {
            return DescribeOutdatedNode(peerId);
        }

        return peer.WrittenFormat > options.Format ? DescribeOutdatedNode(options.NodeId) : null;
    }

    // Once a cluster exists, Raft decides what a non-member may do, because either configuration can be outdated.
    private string? ValidateNodeList(Handshake request)
    {
        var self = options.NodeId;
        var isBootstrap = request.ClusterId is null && loop.Status.ClusterId is null;
        if (request.Nodes == _nodeIds || !isBootstrap)
        {
            return null;
        }

        return _nodeIds.Length == 0
            ? $"{self} uses JOIN, but {request.From} expects it to have the same NODES: give it that list."
            : $"NODES names {_nodeIds} on {self} and {request.Nodes} on {request.From}: give every node the same list.";
    }

    // A node that has committed more than this one can instead be the next owner of the ID.
    private bool IsPreviousOwner(Handshake request, RemoteNode member) =>
        member is { WasAdded: true, Address: { } address }
        && request.PeerUrl?.Authority != address.Authority
        && request.CommitIndex <= loop.Status.CommitIndex;

    private Handshake CreateHandshake(RemoteNode peer)
    {
        var status = loop.Status;
        return new Handshake
        {
            From = options.NodeId,
            To = peer.Id,
            Nodes = _nodeIds,
            ProcessId = _processId,
            Sequence = Interlocked.Increment(ref _sequence),
            ClusterId = status.ClusterId,
            CommitIndex = status.CommitIndex,
            PublicUrl = GetPublicUrl(),
            RedisUrl = RedisUrl,
            PeerUrl = GetOwnAddress(),
            ConfiguredUrl = options.Url is { } url ? new Uri(url) : null,
            Format = options.Format,
            WrittenFormat = loop.Visible.Format,
            KnownIps = ips.DescribeConnected(),
        };
    }

    private void ApplyHandshake(RemoteNode peer, Handshake handshake, IPAddress? ip)
    {
        var configuredUrl = handshake.ConfiguredUrl?.GetLeftPart(UriPartial.Authority);
        peer.ApplyHandshake(handshake.PublicUrl, handshake.RedisUrl, configuredUrl, handshake.Format);
        if (handshake.ClusterId == loop.Status.ClusterId)
        {
            ips.Learn(handshake.KnownIps);
        }

        loop.Replacement = null;
        peer.LastKnownIp = ip is { IsIPv4MappedToIPv6: true } ? ip.MapToIPv4() : ip;
    }

    // The address at which the other members dial this node, by the rule of PeerDirectory.
    private Uri GetOwnAddress()
    {
        var self = loop.Status.Members.FirstOrDefault(member => member.NodeId == options.NodeId);
        var isLogDecisive = self is { WasAdded: true } || options.Url is null;
        return isLogDecisive && NodeAddress.ParseUrl(self?.Url) is { } url ? url : options.PeerUrl;
    }

    // A wildcard listening address is useless to clients, so the node's address for peers is advertised instead.
    private string GetPublicUrl()
    {
        if (options.PublicUrl is { } publicUrl)
        {
            return publicUrl.ToString().TrimEnd('/');
        }

        var listening = server.Features.Get<IServerAddressesFeature>()?.Addresses.FirstOrDefault();
        if (!Uri.TryCreate(listening, UriKind.Absolute, out var address)
            || address.Host is "0.0.0.0" or "[::]" or "+" or "*")
        {
            address = GetOwnAddress();
        }

        return address.GetLeftPart(UriPartial.Authority);
    }

    /// <summary>Why an upgrade request is refused.</summary>
    /// <param name="Status">503 if the request can succeed later, and 410 if another node has the sender's ID.</param>
    /// <param name="Reason">A message for the operator.</param>
    public sealed record Refusal(HttpStatusCode Status, string Reason);
}
