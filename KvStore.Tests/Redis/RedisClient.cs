using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace KvStore.Tests.Redis;

/// <summary>A client that shows replies as they come: RESP, with spaces in place of line ends.</summary>
internal sealed class RedisClient : IDisposable
{
    private readonly TcpClient _client = new();
    private readonly CancellationTokenSource _deadline = new(TimeSpan.FromSeconds(90)); // For all that a test asks.
    private SslStream? _secure;

    private RedisClient()
    {
    }

    private BufferedStream Stream => field ??= new BufferedStream(Connection);

    // Asked for once: after a reset GetStream throws an InvalidOperationException, where the stream itself throws an
    // IOException.
    private Stream Connection => (Stream?)_secure ?? (field ??= _client.GetStream());

    public static async Task<RedisClient> ConnectAsync(
        int port, SslClientAuthenticationOptions? tls = null, IPAddress? address = null)
    {
        var client = new RedisClient();
        await client._client.ConnectAsync(address ?? IPAddress.Loopback, port);
        if (tls is not null)
        {
            client._secure = new SslStream(client.Connection);
            await client._secure.AuthenticateAsClientAsync(tls, client._deadline.Token);
        }

        return client;
    }

    /// <summary>Sends a command, whose words are separated by spaces; quotes hold words together.</summary>
    public async Task<string> ExecuteAsync(string command)
    {
        await SendAsync(Encode(command));
        return await ReadReplyAsync() ?? "the end";
    }

    public async Task SendAsync(ReadOnlyMemory<byte> bytes) => await Connection.WriteAsync(bytes, _deadline.Token);

    /// <summary>The next reply; null when the connection has ended.</summary>
    public async Task<string?> ReadReplyAsync()
    {
        if (await ReadLineAsync() is not { Length: > 0 } line)
        {
            return null;
        }

        _ = long.TryParse(line[1..], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number);
        var count = (int)number;
        switch (line[0])
        {
            case '$' or '=' when count >= 0:
                var text = new byte[count + 2];
                await Stream.ReadExactlyAsync(text, _deadline.Token);
                return $"{line} {Encoding.UTF8.GetString(text, 0, count)}";
            case '*' or '~' or '%' or '>':
                for (var left = line[0] == '%' ? 2 * count : count; left > 0; left--)
                {
                    line += $" {await ReadReplyAsync()}";
                }

                return line;
            default:
                return line;
        }
    }

    public void Dispose()
    {
        _secure?.Dispose();
        _client.Dispose();
        _deadline.Dispose();
    }

    /// <summary>The words of a command, which spaces separate and quotes hold together.</summary>
    public static string[] SplitArguments(string command) =>
        [
            .. command.Split('"')
                .SelectMany((part, i) => i % 2 == 1 ? [part] : part.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        ];

    /// <summary>A command as an array of bulk strings.</summary>
    public static byte[] Encode(string command)
    {
        var words = SplitArguments(command).ToList();
        return Encoding.UTF8.GetBytes(
            $"*{words.Count}\r\n{string.Concat(words.Select(word => $"${Encoding.UTF8.GetByteCount(word)}\r\n{word}\r\n"))}");
    }

    private async Task<string?> ReadLineAsync()
    {
        var line = new List<byte>();
        var next = new byte[1];
        try
        {
            while (await Stream.ReadAsync(next, _deadline.Token) > 0)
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
            // The other side has ended it, and not in the most polite way.
        }

        return null;
    }
}
