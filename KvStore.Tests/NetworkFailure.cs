using System.Net.Sockets;

namespace KvStore.Tests;

/// <summary>How a client learns that a node was killed, paused or cut off while it asked.</summary>
internal static class NetworkFailure
{
    /// <summary>Whether an exception says that, and nothing worse.</summary>
    /// <remarks>
    /// <see cref="HttpClient"/> throws a bare <see cref="SocketException"/> for a connection that is reset as soon as
    /// it is made.
    /// </remarks>
    public static bool Matches(Exception e) =>
        e is HttpRequestException or SocketException or IOException or OperationCanceledException or TimeoutException;
}
