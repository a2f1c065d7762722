using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using KvStore.Resp;
using KvStore.Resp.Rdb;
using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Cli.Import;

/// <summary>
/// A client of Redis, of Valkey or of a node. It sends many commands at once, and can speak as a replica does, which
/// libraries cannot. Of one thread, which waits for the server.
/// </summary>
internal sealed class RespClient : IDisposable
{
    private const int DefaultPort = 6379;
    private const int PatienceMs = 60_000;

    private readonly TcpClient _client;
    private readonly Stream _stream;
    private readonly ArrayBufferWriter<byte> _unsent = new();

    /// <summary>Connects, shows the password, and selects the database, as the address says.</summary>
    /// <param name="server">Such as <c>redis://user:password@host:6379/0</c>, or with <c>rediss</c> for TLS.</param>
    /// <param name="isSpooled">Whether more will come than can be used at once; see <see cref="SpoolStream"/>.</param>
    /// <exception cref="IOException">The server cannot be reached, or does not want this client.</exception>
    public RespClient(Uri server, bool isSpooled = false)
    {
        var port = server.Port > 0 ? server.Port : DefaultPort;
        try
        {
            _client = new TcpClient(server.Host, port)
            {
                NoDelay = true,
                ReceiveTimeout = PatienceMs,
                SendTimeout = PatienceMs
            };
        }
        catch (SocketException e)
        {
            throw new IOException($"{server.Host}:{port} cannot be reached: {e.Message}.", e);
        }

        _stream = _client.GetStream();
        if (server.Scheme == "rediss")
        {
            var secured = new SslStream(_stream);
            _stream = secured;
            Authenticate(secured, server.Host);
        }

        Input = new RdbReader(isSpooled ? new SpoolStream(_stream) : _stream);
        if (server.UserInfo.Length > 0)
        {
            AskOrFail(
                [
                    "AUTH",
                    .. server.UserInfo.Split(':', 2).Where(part => part.Length > 0).Select(Uri.UnescapeDataString)
                ]);
        }

        if (DatabaseOf(server) is > 0 and var database)
        {
            AskOrFail("SELECT", $"{database}");
        }
    }

    /// <summary>What the server sends.</summary>
    public RdbReader Input { get; }

    public static int DatabaseOf(Uri server) =>
        int.TryParse(server.AbsolutePath.TrimStart('/'), CultureInfo.InvariantCulture, out var database) ? database : 0;

    /// <summary>Adds a command to those that <see cref="Flush"/> sends.</summary>
    public void Add(params ReadOnlySpan<ReadOnlyMemory<byte>> words)
    {
        WriteHead('*', words.Length);
        foreach (var word in words)
        {
            WriteHead('$', word.Length);
            _unsent.Write(word.Span);
            _unsent.Write("\r\n"u8);
        }
    }

    /// <summary>The same for some words, with spaces between them, and another one.</summary>
    public void Add(string words, ReadOnlyMemory<byte> last) =>
        Add([.. words.Split(' ').Select(word => (ReadOnlyMemory<byte>)Encoding.ASCII.GetBytes(word)), last]);

    /// <summary>Adds a command as another server has sent it.</summary>
    public void AddRaw(ReadOnlySpan<byte> command) => _unsent.Write(command);

    public void Flush()
    {
        _stream.Write(_unsent.WrittenSpan);
        _unsent.ResetWrittenCount();
    }

    public Reply Ask(params IEnumerable<string> words)
    {
        Add([.. words.Select(word => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(word))]);
        Flush();
        return Read();
    }

    /// <exception cref="IOException">The reply is an error.</exception>
    public Reply AskOrFail(params IEnumerable<string> words)
    {
        var reply = Ask(words);
        return reply.Kind != ReplyKind.Error ? reply
            : throw new IOException($"{_client.Client.RemoteEndPoint} answers {words.First()} with: {reply.ToText()}");
    }

    /// <summary>Reads the next reply.</summary>
    public Reply Read()
    {
        var line = Input.ReadLine();
        var (kind, text) = line.Length > 0
            ? ((ReplyKind)line[0], line[1..])
            : throw new RdbException($"The server does not speak RESP");
        switch (kind)
        {
            case ReplyKind.Status:
                return Reply.Status(text);
            case ReplyKind.Error:
                return Reply.Error(text);
            case ReplyKind.Integer:
                return long.Parse(text, CultureInfo.InvariantCulture);
            case ReplyKind.Bulk when text != "-1":
                var bytes = Input.Read(long.Parse(text, CultureInfo.InvariantCulture));
                Input.Read("\r\n".Length);
                return bytes;
            case ReplyKind.Array when text != "-1":
                var items = new Reply[int.Parse(text, CultureInfo.InvariantCulture)];
                for (var i = 0; i < items.Length; i++)
                {
                    items[i] = Read();
                }

                return items;
            default:
                return Reply.Null;
        }
    }

    public void Dispose()
    {
        _stream.Dispose();
        _client.Dispose();
    }

    // Whom the system trusts, or TLS_CA_CERT_FILE: one of the two servers may have a public certificate, and the other
    // one its own.
    private static void Authenticate(SslStream stream, string host)
    {
        var variables = new SettingsReader(new ConfigurationBuilder().AddEnvironmentVariables().Build());
        var certificates = Certificates.FromEnvironment(variables, TimeProvider.System);
        string? fault = null;
        try
        {
            stream.AuthenticateAsClient(new SslClientAuthenticationOptions
            {
                TargetHost = host,
                RemoteCertificateValidationCallback = (_, shown, chain, errors) => errors == SslPolicyErrors.None
                    || (certificates is not null
                        && (fault =
                            certificates.GetValidationError(RemoteCertificate.From(shown, chain), host, host)) is null),
            });
        }
        catch (AuthenticationException e)
        {
            throw new IOException(
                fault ?? $"{host} is not trusted: name its authority in TLS_CA_CERT_FILE. {e.Message}", e);
        }
    }

    private void WriteHead(char kind, int number)
    {
        Span<byte> head = stackalloc byte[16];
        head[0] = (byte)kind;
        number.TryFormat(head[1..], out var digits, provider: CultureInfo.InvariantCulture);
        _unsent.Write(head[..(1 + digits)]);
        _unsent.Write("\r\n"u8);
    }
}
