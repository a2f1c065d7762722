using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>A slow or large command. Nodes exchange it as JSON.</summary>
/// <param name="Id">Counts the entries of the node since it started.</param>
/// <param name="TimeUs">The cluster time at which the command ended, in microseconds. It never jumps back.</param>
/// <param name="Value">The measurement, in the unit of the kind.</param>
/// <param name="Endpoint">The endpoint that shows the entry; null for a follower's own client.</param>
internal sealed record CommandLogEntry(
    CommandLogKind Kind,
    string NodeId,
    long Id,
    long TimeUs,
    long UnixTimeMs,
    long Value,
    byte[][] Arguments,
    string ClientAddress,
    string ClientName,
    ProxyEndpoint? Endpoint)
{
    /// <summary>In the slow log, the parts of <see cref="Value"/>.</summary>
    public CommandTimes Times { get; init; }

    /// <summary>Whether the command was slow only because it has waited or was replicated.</summary>
    public bool IsDelayed { get; init; }

    /// <summary>Returns the entry in the format of <c>SLOWLOG GET</c>.</summary>
    public Reply ToReply()
    {
        var arguments = Array.ConvertAll(Arguments, argument => (Reply)argument);
        return new Reply[] { Id, UnixTimeMs / 1_000, Value, arguments, ClientAddress, ClientName };
    }
}
