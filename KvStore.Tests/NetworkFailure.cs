using System.Net.Sockets;

namespace KvStore.Tests;

/// <summary>Recognizes the exceptions that a client gets when a node is killed, paused or isolated.</summary>
internal static class NetworkFailure
{
    /// <summary>Returns whether an exception only means that no response arrived.</summary>
    /// <remarks>
    /// <see cref="HttpClient"/> throws a bare <see cref="SocketException"/> if the connection is reset immediately
    /// after it is established.
    /// </remarks>
    public static bool Matches(Exception e) =>
        e is HttpRequestException or SocketException or IOException or OperationCanceledException or TimeoutException;
}
