using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace KvStore.Benchmarks.Stores;

/// <summary>A blocking Redis client that never retries. It connects whenever it has no connection.</summary>
/// <param name="tls">Null for a connection without TLS.</param>
internal sealed class RespConnection(IPEndPoint server, TimeSpan timeout, SslClientAuthenticationOptions? tls = null)
    : IDisposable
{
    private TcpClient? _client;
    private StreamReader? _replies;

    /// <summary>Sends a command, each of whose characters stands for a byte.</summary>
    /// <returns>The strings of the reply, flattened. Only a bulk string comes without its type's character.</returns>
    /// <exception cref="IOException">The connection has failed, or timed out.</exception>
    public List<string> Execute(params IReadOnlyList<string> command) => ExecutePipeline([command]);

    /// <summary>Sends commands like <see cref="Execute"/>, all before the first reply is read.</summary>
    public List<string> ExecutePipeline(IReadOnlyList<IReadOnlyList<string>> commands)
    {
        var request = new StringBuilder();
        foreach (var command in commands)
        {
            request.Append('*').Append(command.Count).Append("\r\n");
            foreach (var argument in command)
            {
                request.Append('$').Append(argument.Length).Append("\r\n").Append(argument).Append("\r\n");
            }
        }

        try
        {
            _replies ??= new StreamReader(Connect(), Encoding.Latin1);
            _replies.BaseStream.Write(Encoding.Latin1.GetBytes(request.ToString()));
            return ReadReplies(_replies, commands.Count);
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
        _replies?.Dispose();
        _client?.Dispose();
        _replies = null;
    }

    private static List<string> ReadReplies(StreamReader replies, int count)
    {
        List<string> strings = [];
        for (var remaining = count; remaining > 0; remaining--)
        {
            var line = replies.ReadLine() ?? throw new EndOfStreamException();
            var length = line[0] is '*' or '$' ? int.Parse(line[1..], CultureInfo.InvariantCulture) : -1;
            if (length < 0)
            {
                strings.Add(line);
            }
            else if (line[0] == '*')
            {
                remaining += length;
            }
            else
            {
                var text = new char[length + "\r\n".Length];
                strings.Add(replies.ReadBlock(text) > length ? new(text, 0, length) : throw new EndOfStreamException());
            }
        }

        return strings;
    }

    private Stream Connect()
    {
        var timeoutMs = (int)timeout.TotalMilliseconds;
        _client = new TcpClient { NoDelay = true, ReceiveTimeout = timeoutMs, SendTimeout = timeoutMs };
        _client.Connect(server);
        if (tls is null)
        {
            return _client.GetStream();
        }

        var stream = new SslStream(_client.GetStream());
        stream.AuthenticateAsClient(tls);
        return stream;
    }
}
