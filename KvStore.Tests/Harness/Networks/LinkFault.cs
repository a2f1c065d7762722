namespace KvStore.Tests.Harness;

/// <summary>The ways in which a <see cref="TcpLink"/> can be broken.</summary>
internal enum LinkFault
{
    /// <summary>Connections stay open, but no bytes pass in either direction.</summary>
    BlackHole,

    /// <summary>Bytes from the client are held back; bytes from the server pass.</summary>
    HeldRequests,

    /// <summary>Bytes from the server are held back; bytes from the client pass.</summary>
    HeldResponses,

    /// <summary>Every existing connection is reset, and so is every new one.</summary>
    Reset,
}
