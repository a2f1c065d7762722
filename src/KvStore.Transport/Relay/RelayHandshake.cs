using System.Net;
using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>The first request of a relayed connection. It grants no permissions to the client.</summary>
/// <param name="Secret">The cluster secret, or empty. Only nodes of commit 9efc48df check it.</param>
/// <param name="ClientId">The client's <c>CLIENT ID</c>, which the proxy assigns so that it outlasts failovers.</param>
/// <param name="StartPosition">
/// The position of the first byte after the handshake. The commands that restore the session count as if they preceded
/// the replayed requests, so this can be negative.
/// </param>
/// <param name="AnsweredPosition">The requests before this position restore the session, and get no replies.</param>
public sealed record RelayHandshake(
    string Secret, long ClientId, IPEndPoint ClientAddress, long StartPosition, long AnsweredPosition)
{
    private const int ArgumentCount = 6;

    /// <summary>Returns whether a request has the name of the handshake.</summary>
    public static bool IsHandshake(Arguments request) => Ascii.Equals(request[0].Span, RelayProtocol.Name);

    /// <summary>Parses a request for which <see cref="IsHandshake"/> holds.</summary>
    /// <exception cref="CommandException">The request is malformed.</exception>
    public static RelayHandshake Parse(Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count != ArgumentCount, request);
        CommandException.ThrowIf(!IPEndPoint.TryParse(request.GetString(3), out var address));
        return new(request.GetString(1), request.GetInteger(2), address!, request.GetInteger(4), request.GetInteger(5));
    }

    /// <summary>Writes the handshake as a RESP command.</summary>
    public void WriteTo(IBufferWriter<byte> output) => output.WriteCommand(
        RelayProtocol.Name, Secret, $"{ClientId}", $"{ClientAddress}", $"{StartPosition}", $"{AnsweredPosition}");

    /// <summary>Omits the secret.</summary>
    public override string ToString() => $"{RelayProtocol.Name} {ClientId}";
}
