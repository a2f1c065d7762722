using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Replication;

/// <summary>A connection to another node. Sending is the loop's alone.</summary>
internal interface IPeerConnection
{
    /// <summary>Adds a message to those that leave next, or drops it: the core sends again.</summary>
    void Send(Message message);

    /// <summary>Adds what clients publish, or drops it: nobody sends it again.</summary>
    /// <param name="publications">As they travel.</param>
    void Publish(ReadOnlySpan<byte> publications);

    /// <summary>Lets go what waits, in one write.</summary>
    void Flush();

    /// <summary>Says that this node lives, and gives up a connection on which nothing has come for long.</summary>
    /// <param name="isLate">The loop itself was held up, so that what has come may not have been read.</param>
    void CheckKeepAlive(bool isLate);

    /// <summary>Ends it; any thread.</summary>
    void Abort();
}

/// <summary>Another node of the cluster, as this one reaches it.</summary>
internal sealed class RemoteNode(NodeAddress node)
{
    private volatile string? _publicUrl;

    public string Id => node.Id;

    /// <summary>Where it is: its name in <c>NODES</c>, once service discovery has resolved it.</summary>
    public Uri Address { get; set; } = node.Address;

    /// <summary>How clients reach it: what it has said itself, and before that its address.</summary>
    public string Url => _publicUrl ?? Address.GetLeftPart(UriPartial.Authority);

    /// <summary>How Redis clients reach it; null when it has said nothing of that.</summary>
    public Uri? RedisUrl { get; private set; }

    /// <summary>The newest format that it can read; version 1.0 does not say it.</summary>
    public int Format { get; private set; }

    /// <summary>
    /// Why there is no connection, in words; null when there is one, or when nothing is known of that.
    /// </summary>
    public string? ConnectionError { get; set; }

    /// <summary>
    /// Whether that is a fault in somebody's settings, which does not pass when the other node is started.
    /// </summary>
    public bool IsRefused { get; set; }

    /// <summary>Whether it was connected since this node's start.</summary>
    public bool WasConnected { get; set; }

    /// <summary>The process that is connected: another one may have the same name.</summary>
    public string? ProcessId { get; set; }

    /// <summary>The connection that counts; the loop's alone.</summary>
    public IPeerConnection? Connection { get; set; }

    public void ApplyHandshake(string? publicUrl, string? redisUrl, int format)
    {
        Format = format;
        _publicUrl = publicUrl ?? _publicUrl;
        RedisUrl = Uri.TryCreate(redisUrl, UriKind.Absolute, out var url) ? url : null;
    }
}
