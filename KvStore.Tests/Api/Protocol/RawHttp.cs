using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Api;

/// <summary>
/// A minimal HTTP/1.1 client that sends the request target byte for byte. <see cref="HttpClient"/> cannot do that,
/// because <see cref="Uri"/> removes dot segments and normalizes escapes.
/// </summary>
internal static class RawHttp
{
    public static Task<RawResponse> GetAsync(Uri address, string target) => SendAsync(address, "GET", target);

    public static Task<RawResponse> DeleteAsync(Uri address, string target) => SendAsync(address, "DELETE", target);

    /// <summary>Sends one request without a body on a new connection.</summary>
    public static async Task<RawResponse> SendAsync(Uri address, string method, string target)
    {
        var request = $"{method} {target} HTTP/1.1\r\nHost: {address.Authority}\r\nConnection: close\r\n\r\n";
        return Parse(await ExchangeAsync(address, Encoding.Latin1.GetBytes(request)));
    }

    /// <summary>Sends bytes on a new connection, then reads until the server closes it.</summary>
    public static async Task<byte[]> ExchangeAsync(Uri address, byte[] requests)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Parse(address.Host), address.Port);
        await using var stream = new NetworkStream(socket);
        await stream.WriteAsync(requests);
        using var received = new MemoryStream();
        await stream.CopyToAsync(received);
        return received.ToArray();
    }

    private static RawResponse Parse(byte[] response)
    {
        var headEnd = response.AsSpan().IndexOf("\r\n\r\n"u8);
        Assert.True(headEnd > 0, $"Not an HTTP response: {Encoding.Latin1.GetString(response)}");
        var head = Encoding.ASCII.GetString(response, 0, headEnd);
        var body = response[(headEnd + 4)..];
        if (head.Contains("Transfer-Encoding: chunked", StringComparison.OrdinalIgnoreCase))
        {
            body = DecodeChunks(body);
        }

        var status = (HttpStatusCode)int.Parse(head.Split(' ')[1], CultureInfo.InvariantCulture);
        return new RawResponse(status, head, Encoding.UTF8.GetString(body));
    }

    // Each chunk is its size in hexadecimal, CRLF, the data, and CRLF. An empty chunk ends the body.
    private static byte[] DecodeChunks(ReadOnlySpan<byte> chunks)
    {
        using var body = new MemoryStream();
        while (true)
        {
            var sizeEnd = chunks.IndexOf("\r\n"u8);
            var size = Convert.ToInt32(Encoding.ASCII.GetString(chunks[..sizeEnd]), 16);
            if (size == 0)
            {
                return body.ToArray();
            }

            var dataStart = sizeEnd + 2;
            body.Write(chunks.Slice(dataStart, size));
            chunks = chunks[(dataStart + size + 2)..];
        }
    }
}
