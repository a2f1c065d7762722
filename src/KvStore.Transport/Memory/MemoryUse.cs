namespace KvStore.Transport;

/// <summary>What a process holds memory for, on behalf of a client.</summary>
public enum MemoryUse
{
    /// <summary>The objects that every connection has.</summary>
    Connection,

    /// <summary>Bytes that have been received and not yet parsed.</summary>
    Input,

    /// <summary>Bytes that have been received while the client is blocked, or has too much output to read.</summary>
    ReadAhead,

    /// <summary>A request or transaction that is still arriving, or is blocked at the client's wish.</summary>
    Request,

    /// <summary>The requests that the process is working on, with their scripts and their replies.</summary>
    Commands,

    /// <summary>Pub/sub messages and invalidations that are not in the output yet.</summary>
    Messages,

    /// <summary>
    /// Replies that are being moved to the <see cref="Output"/>, and so count twice for a moment. They keep their room
    /// from being granted to another client, but never cause an eviction.
    /// </summary>
    Writing,

    /// <summary>What the client has yet to read.</summary>
    Output,

    /// <summary>What lasts from one request to the next, such as subscriptions and watched or tracked keys.</summary>
    State,
}
