using System.Net;
using System.Net.Sockets;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>
/// Tells local clients from remote ones, so that a node which asks for no credentials serves only its own machine. As
/// in Redis, only a loopback address is local: some container runtimes give forwarded clients the container's address.
/// </summary>
/// <remarks>
/// Only a node knows the users, so a proxy reports where its client is, and the node decides. A client is local if
/// every hop is. A false report can therefore only lock its sender out.
/// </remarks>
public static class ProtectedMode
{
    /// <summary>The setting that turns protected mode off.</summary>
    public const string Setting = "PROTECTED_MODE";

    /// <summary>The explanation for a remote client.</summary>
    public const string ClientRefusal =
        "KvStore has no password, so in protected mode it serves only clients on its own machine (or in its own "
        + $"container): set REDIS_PASSWORD on the nodes, or {Setting}=false if everyone who can reach them is trusted.";

    /// <summary>Returns whether protected mode is on. An invalid value records an error.</summary>
    public static bool Read(SettingsReader settings)
    {
        // A container cannot tell its host from a machine beyond it, but only the host reaches a port that is published
        // on a loopback address.
        var published = settings.GetString("PUBLISHED_ADDRESS");
        return settings.GetSwitch(Setting) ?? (published is null || !IsLoopback(IPAddress.Parse(published)));
    }

    /// <summary>Returns whether a connection comes from this machine.</summary>
    public static bool IsLocal(EndPoint? remote) =>
        remote is IPEndPoint { Address: var address } ? IsLoopback(address) : remote is UnixDomainSocketEndPoint;

    /// <summary>Returns whether a request comes from this machine, and no proxy has relayed it from another.</summary>
    /// <remarks>The request's own remote address will not do, because <c>X-Forwarded-For</c> can replace it.</remarks>
    public static bool IsLocal(HttpContext context) => IsLocal(context.GetTicket().Connection.RemoteEndPoint)
        && !context.Request.Headers.ContainsKey(ApiHeaders.RemoteClient);

    private static bool IsLoopback(IPAddress address) =>
        IPAddress.IsLoopback(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address);
}
