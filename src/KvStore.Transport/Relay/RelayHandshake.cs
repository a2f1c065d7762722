using System.Net;
using KvStore.Client;
using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>The first request of a relayed connection. It grants no permissions to the client.</summary>
/// <param name="ClientId">The client's <c>CLIENT ID</c>, which the proxy assigns so that it outlasts failovers.</param>
public sealed record RelayHandshake(long ClientId, IPEndPoint ClientAddress, RelayAttempt Attempt)
{
    private const int ArgumentCount = 8;
    private const int ReaderArgumentCount = 11;

    /// <summary>The proxy's <c>ZONE</c>; null for none.</summary>
    public string? Zone { get; init; }

    /// <summary>Null for a client of the primary endpoint.</summary>
    public RelayReader? Reader { get; init; }

    /// <summary>
    /// The position of the first byte after the handshake. The commands that restore the session count as if they
    /// preceded the replayed requests, so this can be negative.
    /// </summary>
    public long StartPosition { get; init; }

    /// <summary>The requests before this position restore the session, and get no replies.</summary>
    public long AnsweredPosition { get; init; }

    /// <summary>
    /// The requests up to this position were in flight when a leader was lost, and may have published their messages
    /// there.
    /// </summary>
    public long PublishedPosition { get; init; }

    /// <summary>Returns whether a request has the name of the handshake.</summary>
    public static bool IsHandshake(Arguments request) => Ascii.Equals(request[0].Span, RelayProtocol.Name);

    /// <summary>Parses a request for which <see cref="IsHandshake"/> holds.</summary>
    /// <exception cref="CommandException">The request is malformed.</exception>
    public static RelayHandshake Parse(Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count is not (ArgumentCount or ReaderArgumentCount), request);
        CommandException.ThrowIf(!IPEndPoint.TryParse(request.GetString(3), out var address));
        var attempt = RelayAttempt.TryParse(request.GetString(6)) ?? throw new CommandException();
        RelayReader? reader = null;
        if (request.Count == ReaderArgumentCount)
        {
            CommandException.ThrowIf(!IPEndPoint.TryParse(request.GetString(8), out var primary));
            reader = new RelayReader(primary!, request.GetInteger(9), request.GetInteger(10) != 0);
        }

        return new(request.GetInteger(2), address!, attempt)
        {
            Zone = request.GetString(1) is var zone && NodeAddress.IsValidId(zone) ? zone : null,
            Reader = reader,
            StartPosition = request.GetInteger(4),
            AnsweredPosition = request.GetInteger(5),
            PublishedPosition = request.GetInteger(7),
        };
    }

    /// <summary>Writes the handshake as a RESP command.</summary>
    public void WriteTo(IBufferWriter<byte> output) => output.WriteCommand(
    [
        RelayProtocol.Name, Zone ?? "", $"{ClientId}", $"{ClientAddress}", $"{StartPosition}", $"{AnsweredPosition}",
        Attempt.Format(), $"{PublishedPosition}",
        .. Reader is var (primary, redirectId, isKnown)
            ? new Reply[] { $"{primary}", $"{redirectId}", isKnown ? "1" : "0" }
            : [],
    ]);
}
