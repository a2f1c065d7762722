using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using KvStore.Client;
using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// A blocking RESP2 client with explicit pipelining. Unlike client libraries, it exposes the raw input stream, which
/// the replication protocol needs. Not thread-safe.
/// </summary>
public sealed class RespClient : IDisposable
{
    private const int SocketTimeoutMs = 60_000;

    private readonly string _server;
    private readonly Stream _stream;
    private readonly Spool? _spool;
    private readonly ArrayBufferWriter<byte> _pipeline = new();

    /// <summary>Takes over a connection that is in database 0.</summary>
    /// <param name="server">What error messages call the server.</param>
    /// <param name="spoolInput">Whether to buffer incoming data on disk; see <see cref="Spool"/>.</param>
    public RespClient(Stream stream, string server, bool spoolInput = false)
    {
        _server = server;
        _stream = stream;
        _spool = spoolInput ? new Spool(stream) : null;
        Input = _spool is null ? new RdbReader(stream) : new RdbReader(_spool.ReadAtLeast);
    }

    /// <summary>Connects and authenticates. The connection starts in database 0.</summary>
    /// <exception cref="IOException">The server is unreachable or rejects the client.</exception>
    internal RespClient(RedisEndpoint endpoint, bool spoolInput = false)
        : this(Connect(endpoint), $"{endpoint}", spoolInput)
    {
        try
        {
            if (endpoint.Credentials is { Length: > 0 } credentials)
            {
                ExecuteOrThrow(["AUTH", .. credentials]);
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The bytes received from the server.</summary>
    public RdbReader Input { get; }

    /// <summary>The database that <see cref="Select"/> last switched to.</summary>
    public int Database { get; private set; }

    /// <summary>How long the server may be silent while a reply is awaited.</summary>
    public TimeSpan ReadTimeout
    {
        get => TimeSpan.FromMilliseconds(_stream.ReadTimeout);
        set => _stream.ReadTimeout = (int)value.TotalMilliseconds;
    }

    /// <summary>Creates a command from space-separated words, followed by binary arguments.</summary>
    public static ReadOnlyMemory<byte>[] Command(string words, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments) =>
        [.. words.Split(' ').Select(Encode), .. arguments];

    /// <summary>Switches to a database, unless it is already selected.</summary>
    /// <exception cref="IOException">The server has no such database.</exception>
    public void Select(int database)
    {
        if (database != Database)
        {
            ExecuteOrThrow("SELECT", $"{database}");
            Database = database;
        }
    }

    /// <summary>Sends a pipeline of commands, and does not read their replies.</summary>
    public void Send(params IReadOnlyList<ReadOnlyMemory<byte>[]> commands)
    {
        foreach (var command in commands)
        {
            // A command is encoded like a reply that is an array of bulk strings.
            Reply request = Array.ConvertAll(command, argument => (Reply)argument);
            request.WriteTo(_pipeline, isResp3: false);
        }

        _stream.Write(_pipeline.WrittenSpan);
        _pipeline.ResetWrittenCount();
    }

    /// <summary>Sends a pipeline of commands and returns one reply for each.</summary>
    public Reply[] ExecuteAll(params IReadOnlyList<ReadOnlyMemory<byte>[]> commands)
    {
        Send(commands);
        return ReadReplies(commands.Count);
    }

    /// <summary>Sends one command and returns its reply, which may be an error.</summary>
    public Reply Execute(params IEnumerable<string> arguments) => ExecuteAll(arguments.Select(Encode).ToArray())[0];

    /// <summary>Sends one command and returns its reply.</summary>
    /// <exception cref="IOException">The reply is an error.</exception>
    public Reply ExecuteOrThrow(params IEnumerable<string> arguments)
    {
        var reply = Execute(arguments);
        if (reply.Kind == ReplyKind.Error)
        {
            throw new IOException($"{_server} rejected {arguments.First()}: {reply.ToText()}");
        }

        return reply;
    }

    /// <summary>Reads the next value, after any of the empty lines that keep a connection alive.</summary>
    /// <inheritdoc cref="ReadValue" path="/exception"/>
    public Reply ReadAfterKeepAlives()
    {
        var line = ReadLine();
        while (line.Length == 0)
        {
            line = ReadLine();
        }

        return ReadValue(line);
    }

    /// <summary>Reads the rest of the RESP value that starts with a line.</summary>
    /// <exception cref="IOException">The connection failed, or the server does not speak RESP.</exception>
    public Reply ReadValue(string line)
    {
        var text = line.Length > 0 ? line[1..] : "";
        return (ReplyKind)line.FirstOrDefault() switch
        {
            ReplyKind.Status => Reply.Status(text),
            ReplyKind.Error => Reply.Error(text),
            ReplyKind.Integer => long.Parse(text, CultureInfo.InvariantCulture),
            ReplyKind.Bulk or ReplyKind.Array when text == "-1" => Reply.Null,
            ReplyKind.Bulk => ReadBulkString(long.Parse(text, CultureInfo.InvariantCulture)),
            ReplyKind.Array => ReadReplies(int.Parse(text, CultureInfo.InvariantCulture)),
            _ => throw new IOException($"{_server} does not speak the Redis protocol. Check the port."),
        };
    }

    public void Dispose()
    {
        _stream.Dispose();
        _spool?.Dispose();
    }

    private static Stream Connect(RedisEndpoint endpoint)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Connect(endpoint.Host, endpoint.Port);
            socket.NoDelay = true;
            socket.ReceiveTimeout = SocketTimeoutMs;
            socket.SendTimeout = SocketTimeoutMs;
        }
        catch (SocketException e)
        {
            socket.Dispose();
            var reason = new SocketException((int)e.SocketErrorCode).Message; // Without the address that .NET appends.
            throw new IOException($"Cannot connect to {endpoint}: {reason}.", e);
        }

        var stream = new NetworkStream(socket, ownsSocket: true);
        return endpoint.UsesTls ? StartTls(stream, endpoint) : stream;
    }

    // Both the system's authorities and TLS_CA_CERT_FILE are trusted, because one side of an import may have a public
    // certificate and the other a private one.
    private static SslStream StartTls(Stream stream, RedisEndpoint endpoint)
    {
        var host = endpoint.Host;
        string? validationError = null;
        var tls = new SslStream(stream);
        try
        {
            tls.AuthenticateAsClient(new SslClientAuthenticationOptions
            {
                TargetHost = host,
                RemoteCertificateValidationCallback = IsTrusted,
            });
            return tls;
        }
        catch (Exception e) when (e is AuthenticationException or IOException)
        {
            tls.Dispose();
            var message = validationError ?? $"The TLS handshake with {endpoint} failed. For a private certificate "
                + $"authority, set TLS_CA_CERT_FILE. {e.Message}";
            throw new IOException(message, e);
        }

        bool IsTrusted(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
        {
            if (errors == SslPolicyErrors.None || endpoint.Certificates is null)
            {
                return errors == SslPolicyErrors.None;
            }

            var presented = RemoteCertificate.From(certificate, chain);
            validationError = endpoint.Certificates.GetValidationError(presented, host, host);
            return validationError is null;
        }
    }

    private static ReadOnlyMemory<byte> Encode(string text) => Encoding.UTF8.GetBytes(text);

    private string ReadLine()
    {
        try
        {
            return Input.ReadLine();
        }
        catch (EndOfStreamException e)
        {
            throw new IOException($"{_server} closed the connection.", e);
        }
    }

    private Reply ReadBulkString(long length)
    {
        var bytes = Input.Read(length);
        Input.Read("\r\n".Length);
        return bytes;
    }

    private Reply[] ReadReplies(int count) => [.. Enumerable.Range(0, count).Select(_ => ReadValue(ReadLine()))];
}
