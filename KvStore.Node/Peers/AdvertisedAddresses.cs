using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;

namespace KvStore.Node.Peers;

/// <summary>The addresses at which peers and clients reach this node. Thread-safe.</summary>
internal sealed class AdvertisedAddresses(NodeOptions options, NodeStatus nodeStatus, IServer server)
{
    /// <summary>The port of the Redis listener; null if there is no listener.</summary>
    public int? RedisPort { get; set; }

    /// <summary>The URL at which Redis clients reach this node; empty if it has no Redis listener.</summary>
    /// <remarks>Redis clients are assumed to use the same host name as HTTP clients.</remarks>
    public string RedisUrl => (options.RedisPublicPort ?? RedisPort) is { } port
        ? $"redis://{new Uri(GetPublicUrl()).Host}:{port}"
        : "";

    /// <summary>Returns the address that the other members dial, by the rule of <see cref="PeerDirectory"/>.</summary>
    public Uri GetPeerUrl()
    {
        var self = nodeStatus.Current.Members.FirstOrDefault(member => member.NodeId == options.NodeId);
        var isLogDecisive = self is { WasAdded: true } || options.Url is null;
        return isLogDecisive && NodeAddress.ParseUrl(self?.Url) is { } url ? url : options.PeerUrl;
    }

    /// <summary>Returns the URL for HTTP clients: the one for peers, if the listening address is a wildcard.</summary>
    public string GetPublicUrl()
    {
        if (options.PublicUrl is { } publicUrl)
        {
            return publicUrl.ToString().TrimEnd('/');
        }

        var listening = server.Features.Get<IServerAddressesFeature>()?.Addresses.FirstOrDefault();
        if (!Uri.TryCreate(listening, UriKind.Absolute, out var address)
            || address.Host is "0.0.0.0" or "[::]" or "+" or "*")
        {
            address = GetPeerUrl();
        }

        return address.GetLeftPart(UriPartial.Authority);
    }
}
