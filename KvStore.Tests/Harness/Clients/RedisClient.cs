using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>
/// A minimal Redis client for tests. It returns each reply as raw RESP with a space in place of every CRLF, for example
/// <c>*2 $1 a :7</c>. It shares no code with the product, so that an error in the encoding cannot cancel itself out.
/// </summary>
internal sealed class RedisClient : IDisposable
{
    /// <summary>What <see cref="ExecuteAsync"/> returns if the connection closes before the reply arrives.</summary>
    public const string Closed = "(closed)";

    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(90);

    private readonly TcpClient _client = new();

    // One deadline covers the client's whole lifetime, so a missing reply fails the test instead of hanging it.
    private readonly CancellationTokenSource _deadline = new(Lifetime);
    private SslStream? _tlsStream;

    private RedisClient()
    {
    }

    private BufferedStream Input => field ??= new BufferedStream(Connection);

    // The stream is cached because, after a TCP reset, GetStream throws InvalidOperationException whereas the stream
    // itself throws the IOException that callers expect.
    private Stream Connection => (Stream?)_tlsStream ?? (field ??= _client.GetStream());

    /// <summary>Connects to a server, by default on the loopback address and without TLS.</summary>
    /// <param name="source">The address from which to connect; null to let the system choose.</param>
    public static async Task<RedisClient> ConnectAsync(
        int port, SslClientAuthenticationOptions? tls = null, IPAddress? address = null, IPAddress? source = null)
    {
        var client = new RedisClient();
        if (source is not null)
        {
            client._client.Client.Bind(new IPEndPoint(source, 0));
        }

        await client._client.ConnectAsync(address ?? IPAddress.Loopback, port);
        if (tls is not null)
        {
            client._tlsStream = new SslStream(client.Connection);
            await client._tlsStream.AuthenticateAsClientAsync(tls, client._deadline.Token);
        }

        return client;
    }

    /// <summary>Splits a command line at spaces. Text between double quotes is a single argument.</summary>
    public static string[] SplitArguments(string command)
    {
        var arguments = new List<string>();
        foreach (var (index, segment) in command.Split('"').Index())
        {
            var isQuoted = index % 2 == 1;
            arguments.AddRange(isQuoted ? [segment] : segment.Split(' ', StringSplitOptions.RemoveEmptyEntries));
        }

        return [.. arguments];
    }

    /// <summary>Encodes a command line as a RESP array of bulk strings.</summary>
    public static byte[] Encode(string command)
    {
        var arguments = SplitArguments(command);
        var bulkStrings = arguments.Select(argument => $"${Encoding.UTF8.GetByteCount(argument)}\r\n{argument}\r\n");
        return Encoding.UTF8.GetBytes($"*{arguments.Length}\r\n{string.Concat(bulkStrings)}");
    }

    /// <summary>Starts the deadline over, for a client that a long test keeps.</summary>
    public void RenewDeadline() => _deadline.CancelAfter(Lifetime);

    /// <summary>Sends a command line and returns the reply, or <see cref="Closed"/>.</summary>
    public async Task<string> ExecuteAsync(string command)
    {
        await SendAsync(Encode(command));
        return await ReadReplyAsync() ?? Closed;
    }

    /// <summary>Sends command lines in one write, and returns their replies like <see cref="ExecuteAsync"/>.</summary>
    public async Task<string[]> ExecutePipelineAsync(params string[] commands)
    {
        await SendPipelineAsync(commands);
        return await ReadRepliesAsync(commands.Length);
    }

    /// <summary>Sends command lines in one write, without waiting for their replies.</summary>
    public Task SendPipelineAsync(params string[] commands) => SendAsync(commands.SelectMany(Encode).ToArray());

    /// <summary>Reads a number of replies, with <see cref="Closed"/> for each one that does not arrive.</summary>
    public async Task<string[]> ReadRepliesAsync(int count)
    {
        var replies = new string[count];
        for (var i = 0; i < count; i++)
        {
            replies[i] = await ReadReplyAsync() ?? Closed;
        }

        return replies;
    }

    /// <summary>Sends raw bytes without waiting for a reply.</summary>
    public async Task SendAsync(ReadOnlyMemory<byte> bytes) => await Connection.WriteAsync(bytes, _deadline.Token);

    /// <summary>Reads the next reply or push message. Returns null if the connection has closed.</summary>
    public async Task<string?> ReadReplyAsync()
    {
        if (await ReadLineAsync() is not { Length: > 0 } line)
        {
            return null;
        }

        _ = long.TryParse(line[1..], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number);
        var length = (int)number;
        switch (line[0])
        {
            case '$' or '=' when length >= 0:
                var payload = new byte[length + "\r\n".Length];
                await Input.ReadExactlyAsync(payload, _deadline.Token);
                return $"{line} {Encoding.UTF8.GetString(payload, 0, length)}";
            case '*' or '~' or '%' or '>':
                var itemCount = line[0] == '%' ? 2 * length : length;
                var aggregate = new StringBuilder(line);
                for (var i = 0; i < itemCount; i++)
                {
                    aggregate.Append(' ').Append(await ReadReplyAsync());
                }

                return aggregate.ToString();
            default:
                return line;
        }
    }

    public void Dispose()
    {
        _tlsStream?.Dispose();
        _client.Dispose();
        _deadline.Dispose();
    }

    private async Task<string?> ReadLineAsync()
    {
        var line = new List<byte>();
        var next = new byte[1];
        try
        {
            while (await Input.ReadAsync(next, _deadline.Token) > 0)
            {
                if (next[0] == '\n')
                {
                    return Encoding.UTF8.GetString([.. line]).TrimEnd('\r');
                }

                line.Add(next[0]);
            }
        }
        catch (IOException)
        {
            // A TCP reset is reported like an orderly close.
        }

        return null;
    }
}
