using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Replication;

/// <summary>A peer's addresses and the state of this node's connection to it.</summary>
internal sealed class RemoteNode(NodeAddress node)
{
    private volatile string? _publicUrl;

    public string Id => node.Id;

    /// <summary>The address to connect to: the one in <c>NODES</c>, as resolved by service discovery.</summary>
    public Uri Address { get; set; } = node.Address;

    /// <summary>The URL for HTTP clients that the peer advertised, or its <see cref="Address"/> until then.</summary>
    public string Url => _publicUrl ?? Address.GetLeftPart(UriPartial.Authority);

    /// <summary>The URL for Redis clients that the peer advertised; null if it advertised none.</summary>
    public Uri? RedisUrl { get; private set; }

    /// <summary>The newest format version that the peer can read; 0 for release 1.0, which does not send it.</summary>
    public int Format { get; private set; }

    /// <summary>Why the last connection attempt failed; null if it succeeded or none has been made.</summary>
    public string? ConnectionError { get; set; }

    /// <summary>
    /// Whether <see cref="ConnectionError"/> is a configuration error, which starting the peer does not resolve.
    /// </summary>
    public bool IsRefused { get; set; }

    /// <summary>Whether the peer has been connected at any time since this node started.</summary>
    public bool WasConnected { get; set; }

    /// <summary>The random ID of the process that connected. It detects two processes with one node ID.</summary>
    public string? ProcessId { get; set; }

    /// <summary>The current connection, or null. Only the replication loop sets it and sends on it.</summary>
    public IPeerConnection? Connection { get; set; }

    /// <summary>Stores what the peer advertised in the connection handshake.</summary>
    public void ApplyHandshake(string? publicUrl, string? redisUrl, int format)
    {
        Format = format;
        _publicUrl = publicUrl ?? _publicUrl;
        RedisUrl = Uri.TryCreate(redisUrl, UriKind.Absolute, out var url) ? url : null;
    }
}
