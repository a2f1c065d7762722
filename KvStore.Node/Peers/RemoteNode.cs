using System.Net;

namespace KvStore.Node.Peers;

/// <summary>Another node's addresses and the state of this node's connection to it.</summary>
/// <param name="ownId">The ID of this node.</param>
internal sealed class RemoteNode(string id, string ownId, TimeProvider time)
{
    // A node that is refused tries again several times a second, for as long as it runs.
    private static readonly TimeSpan RefusalRetention = TimeSpan.FromSeconds(5);

    private volatile string? _publicUrl;
    private volatile Failure? _dialFailure;
    private volatile Failure? _refusal;

    public string Id => id;

    /// <summary>Whether the node is in this node's configuration. Only members are dialed.</summary>
    public bool IsMember { get; set; }

    /// <inheritdoc cref="Member.WasAdded"/>
    public bool WasAdded { get; set; }

    /// <summary>The address to dial, which can be a service discovery name; null if none is known.</summary>
    public Uri? Address { get; set; }

    /// <summary><see cref="Address"/> as resolved by service discovery; null until it has been dialed.</summary>
    public Uri? ResolvedAddress { get; set; }

    /// <summary>The IP address at which the node was last seen, by this node or another; null if unknown.</summary>
    public IPAddress? LastKnownIp { get; set; }

    /// <summary>The URL for HTTP clients that the node advertised, or its address until then.</summary>
    public string Url => _publicUrl ?? (ResolvedAddress ?? Address)?.GetLeftPart(UriPartial.Authority) ?? "";

    /// <summary>The URL for Redis clients that the node advertised; null if it advertised none.</summary>
    public Uri? RedisUrl { get; private set; }

    /// <summary>The newest format version that the node can read, according to its last handshake.</summary>
    public int Format { get; private set; }

    /// <summary>The address that the node's own settings give it; null if they give none.</summary>
    public string? ConfiguredUrl { get; private set; }

    /// <inheritdoc cref="Handshake.Zone"/>
    public string? Zone { get; private set; }

    /// <summary>Why the last attempt to connect failed, in either direction; null if none has failed.</summary>
    public string? ConnectionError => CurrentFailure?.Message;

    /// <summary>
    /// Whether <see cref="ConnectionError"/> is a configuration error, which starting the node does not resolve.
    /// </summary>
    public bool IsRefused => CurrentFailure is { IsRefusal: true };

    /// <summary>Whether the node has been connected at any time since this node started.</summary>
    public bool WasConnected { get; set; }

    /// <summary>Selects one connection among the attempts of both nodes.</summary>
    public ConnectionSlot Slot { get; } = new(hasPriority: string.CompareOrdinal(ownId, id) < 0, time);

    /// <summary>The current connection, or null. Only the replication loop sets it.</summary>
    public PeerConnection? Connection { get; set; }

    // Both directions fail over and over, so a fixed precedence keeps the message from alternating.
    private Failure? CurrentFailure => (_dialFailure, _refusal) switch
    {
        ({ IsRefusal: true } dialFailure, _) => dialFailure,
        (_, { } refusal) when time.GetElapsedTime(refusal.Timestamp) < RefusalRetention => refusal,
        var (dialFailure, _) => dialFailure,
    };

    /// <summary>Stores what the node advertised in a successful handshake, and clears the errors.</summary>
    public void ApplyHandshake(Handshake handshake)
    {
        Format = handshake.Format;
        _publicUrl = handshake.PublicUrl ?? _publicUrl;
        RedisUrl = Uri.TryCreate(handshake.RedisUrl, UriKind.Absolute, out var url) ? url : null;
        ConfiguredUrl = handshake.ConfiguredUrl?.GetLeftPart(UriPartial.Authority);
        Zone = handshake.Zone;
        _dialFailure = null;
        _refusal = null;
    }

    /// <summary>Records why this node failed to dial the node.</summary>
    /// <returns>Whether the previous attempt ended differently.</returns>
    public bool RecordDialFailure(string message, bool isRefusal)
    {
        var isNew = _dialFailure?.Message != message;
        _dialFailure = new Failure(message, isRefusal, time.GetTimestamp());
        return isNew;
    }

    /// <summary>Records why this node refused the node's request to connect.</summary>
    public void RecordRefusal(string message) => _refusal = new Failure(message, IsRefusal: true, time.GetTimestamp());

    private sealed record Failure(string Message, bool IsRefusal, long Timestamp);
}
