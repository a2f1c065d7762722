using System.Net.Sockets;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>A synchronous connection to Redis or to a node, whose replies are <see cref="ServerReply"/>s.</summary>
internal sealed class BlockingClient : IDisposable
{
    private const int TimeoutMs = 120_000;

    private readonly TcpClient _client;
    private readonly BufferedStream _stream;

    public BlockingClient(int port)
    {
        _client = new TcpClient("127.0.0.1", port) { NoDelay = true, ReceiveTimeout = TimeoutMs };
        _stream = new BufferedStream(_client.GetStream());
    }

    /// <exception cref="IOException">The server has closed the connection, or does not reply.</exception>
    public ServerReply Execute(params string[] request) => Execute(Array.ConvertAll(request, Encoding.UTF8.GetBytes));

    /// <inheritdoc cref="Execute(string[])"/>
    public ServerReply Execute(byte[][] request)
    {
        _stream.Write(RequestReaderTests.Encode(request));
        _stream.Flush();
        return ServerReply.Read(_stream);
    }

    public void Dispose() => _client.Dispose();
}
