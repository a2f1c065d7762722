using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests;

/// <summary>
/// Allocates each port once per test run. Binding port 0 is not safe here: the operating system could give a stopped
/// node's port to a node of another test, and the stopped node's peers would then connect to the wrong cluster.
/// </summary>
internal static class FreePort
{
    // Below the ephemeral ports (from 32768 on Linux), and below the ports of the sample's tests (from 15000).
    private const int First = 9_000;
    private const int Count = 6_000;

    private static int _lastOffset = Random.Shared.Next(Count); // Concurrent test runs start at different ports.

    /// <summary>Returns the next unused loopback port.</summary>
    public static int Next()
    {
        for (var attempt = 0; attempt < Count; attempt++)
        {
            var port = First + (int)((uint)Interlocked.Increment(ref _lastOffset) % Count);
            if (IsFree(port))
            {
                return port;
            }
        }

        throw new InvalidOperationException($"Every port from {First} to {First + Count - 1} is in use.");
    }

    private static bool IsFree(int port)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            socket.Listen();
            return true;
        }
        catch (SocketException e)
            when (e.SocketErrorCode is SocketError.AddressAlreadyInUse or SocketError.AccessDenied)
        {
            return false; // Windows reserves some ports, and denies access to them.
        }
    }
}
