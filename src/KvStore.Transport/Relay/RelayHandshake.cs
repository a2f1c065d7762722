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
    private const int ArgumentCount = 8;
    private const int ArgumentCountWithoutAttempt = 6;

    /// <summary>Null between a proxy and a node of which one predates receipts.</summary>
    public RelayAttempt? Attempt { get; init; }

    /// <summary>
    /// The requests up to this position were in flight when a leader was lost, and may have published their messages
    /// there. It is sent only with an <see cref="Attempt"/>.
    /// </summary>
    public long PublishedPosition { get; init; }

    /// <summary>Returns whether a request has the name of the handshake.</summary>
    public static bool IsHandshake(Arguments request) => Ascii.Equals(request[0].Span, RelayProtocol.Name);

    /// <summary>Parses a request for which <see cref="IsHandshake"/> holds.</summary>
    /// <exception cref="CommandException">The request is malformed.</exception>
    public static RelayHandshake Parse(Arguments request)
    {
        var hasAttempt = request.Count == ArgumentCount;
        CommandException.ThrowIfWrongArity(!hasAttempt && request.Count != ArgumentCountWithoutAttempt, request);
        CommandException.ThrowIf(!IPEndPoint.TryParse(request.GetString(3), out var address));
        var attempt = hasAttempt ? RelayAttempt.TryParse(request.GetString(6)) : null;
        CommandException.ThrowIf(hasAttempt && attempt is null);
        return new(request.GetString(1), request.GetInteger(2), address!, request.GetInteger(4), request.GetInteger(5))
        {
            Attempt = attempt,
            PublishedPosition = hasAttempt ? request.GetInteger(7) : 0,
        };
    }

    /// <summary>Writes the handshake as a RESP command.</summary>
    public void WriteTo(IBufferWriter<byte> output)
    {
        Reply[] arguments =
            [RelayProtocol.Name, Secret, $"{ClientId}", $"{ClientAddress}", $"{StartPosition}", $"{AnsweredPosition}"];
        output.WriteCommand(Attempt is null ? arguments : [.. arguments, Attempt.Format(), $"{PublishedPosition}"]);
    }

    /// <summary>Omits the secret.</summary>
    public override string ToString() => $"{RelayProtocol.Name} {ClientId}";
}
