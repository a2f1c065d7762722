using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using KvStore.Cli.Import;
using KvStore.Resp;

namespace KvStore.Benchmarks.Stores;

/// <summary>A <see cref="RespClient"/> that connects whenever it has no connection. It never retries.</summary>
/// <param name="tls">Null for a connection without TLS.</param>
internal sealed class RespConnection(IPEndPoint server, TimeSpan timeout, SslClientAuthenticationOptions? tls = null)
    : IDisposable
{
    private TcpClient? _socket;
    private RespClient? _client;

    /// <summary>Sends a command, each of whose characters stands for a byte.</summary>
    /// <returns>The strings of the reply, flattened. Only a bulk string comes without its type's character.</returns>
    /// <exception cref="IOException">The connection has failed, or timed out.</exception>
    public List<string> Execute(params IReadOnlyList<string> command) => ExecutePipeline([command]);

    /// <summary>Sends commands like <see cref="Execute"/>, all before the first reply is read.</summary>
    public List<string> ExecutePipeline(IReadOnlyList<IReadOnlyList<string>> commands)
    {
        try
        {
            _client ??= new RespClient(Connect(), $"{server}");
            return [.. _client.ExecuteAll([.. commands.Select(Encode)]).SelectMany(Flatten)];
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            Dispose();
            throw new IOException(e.Message, e);
        }
    }

    /// <summary>Closes the connection. The next command opens another.</summary>
    public void Dispose()
    {
        _client?.Dispose();
        _socket?.Dispose();
        _client = null;
    }

    private static ReadOnlyMemory<byte>[] Encode(IReadOnlyList<string> command) =>
        [.. command.Select(Encoding.Latin1.GetBytes)];

    private static IEnumerable<string> Flatten(Reply reply) => reply.Kind switch
    {
        ReplyKind.Array => reply.Items!.SelectMany(Flatten),
        ReplyKind.Bulk => [Encoding.Latin1.GetString(reply.Text.Span)],
        ReplyKind.Integer => [$":{reply.Number}"],
        _ => [$"{(char)reply.Kind}{reply.ToText()}"],
    };

    private Stream Connect()
    {
        var timeoutMs = (int)timeout.TotalMilliseconds;
        _socket = new TcpClient { NoDelay = true, ReceiveTimeout = timeoutMs, SendTimeout = timeoutMs };
        _socket.Connect(server);
        if (tls is null)
        {
            return _socket.GetStream();
        }

        var stream = new SslStream(_socket.GetStream());
        stream.AuthenticateAsClient(tls);
        return stream;
    }
}
