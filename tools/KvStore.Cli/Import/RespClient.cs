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
internal sealed class RespClient : IDisposable
{
    private const int SocketTimeoutMs = 60_000;

    private readonly RedisEndpoint _endpoint;
    private readonly Stream _stream;
    private readonly SpoolStream? _spool;
    private readonly ArrayBufferWriter<byte> _pipeline = new();

    /// <summary>Connects and authenticates. The connection starts in database 0.</summary>
    /// <param name="spoolInput">Whether to buffer incoming data on disk; see <see cref="SpoolStream"/>.</param>
    /// <exception cref="IOException">The server is unreachable or rejects the client.</exception>
    public RespClient(RedisEndpoint endpoint, bool spoolInput = false)
    {
        _endpoint = endpoint;
        _stream = Connect(endpoint);
        try
        {
            _spool = spoolInput ? new SpoolStream(_stream) : null;
            Input = new RdbReader(_spool ?? _stream);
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

    /// <summary>Encodes a command as RESP, for <see cref="EnqueueRaw"/>.</summary>
    public static void WriteCommand(ArrayBufferWriter<byte> output, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        WriteHeader(output, '*', arguments.Length);
        foreach (var argument in arguments)
        {
            WriteHeader(output, '$', argument.Length);
            output.Write(argument.Span);
            output.Write("\r\n"u8);
        }
    }

    /// <summary>Switches to a database, unless it is already selected. The pipeline must be empty.</summary>
    /// <exception cref="IOException">The server has no such database.</exception>
    public void Select(int database)
    {
        if (database != Database)
        {
            ExecuteOrThrow("SELECT", $"{database}");
            Database = database;
        }
    }

    /// <summary>Appends a command to the pipeline that <see cref="Flush"/> sends.</summary>
    public void Enqueue(params ReadOnlySpan<ReadOnlyMemory<byte>> arguments) => WriteCommand(_pipeline, arguments);

    /// <summary>Appends a command that consists of space-separated words and one final binary argument.</summary>
    public void Enqueue(string words, ReadOnlyMemory<byte> lastArgument) =>
        Enqueue([.. words.Split(' ').Select(Encode), lastArgument]);

    /// <summary>Appends commands that are already encoded as RESP.</summary>
    public void EnqueueRaw(ReadOnlySpan<byte> commands) => _pipeline.Write(commands);

    public void Flush()
    {
        _stream.Write(_pipeline.WrittenSpan);
        _pipeline.ResetWrittenCount();
    }

    /// <summary>Sends one command and returns its reply, which may be an error.</summary>
    public Reply Execute(params IEnumerable<string> arguments)
    {
        Enqueue([.. arguments.Select(Encode)]);
        Flush();
        return ReadReply();
    }

    /// <summary>Sends one command and returns its reply.</summary>
    /// <exception cref="IOException">The reply is an error.</exception>
    public Reply ExecuteOrThrow(params IEnumerable<string> arguments)
    {
        var reply = Execute(arguments);
        if (reply.Kind == ReplyKind.Error)
        {
            throw new IOException($"{_endpoint} rejected {arguments.First()}: {reply.ToText()}");
        }

        return reply;
    }

    /// <exception cref="IOException">The connection failed, or the server does not speak RESP.</exception>
    public Reply ReadReply()
    {
        var line = ReadLine();
        var text = line.Length > 0 ? line[1..] : "";
        return (ReplyKind)line.FirstOrDefault() switch
        {
            ReplyKind.Status => Reply.Status(text),
            ReplyKind.Error => Reply.Error(text),
            ReplyKind.Integer => long.Parse(text, CultureInfo.InvariantCulture),
            ReplyKind.Bulk or ReplyKind.Array when text == "-1" => Reply.Null,
            ReplyKind.Bulk => ReadBulkString(long.Parse(text, CultureInfo.InvariantCulture)),
            ReplyKind.Array => ReadArray(int.Parse(text, CultureInfo.InvariantCulture)),
            _ => throw new IOException($"{_endpoint} does not speak the Redis protocol. Check the port."),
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
            throw new IOException($"{_endpoint} closed the connection.", e);
        }
    }

    private Reply ReadBulkString(long length)
    {
        var bytes = Input.Read(length);
        Input.Read("\r\n".Length);
        return bytes;
    }

    private Reply ReadArray(int count)
    {
        var items = new Reply[count];
        for (var i = 0; i < items.Length; i++)
        {
            items[i] = ReadReply();
        }

        return items;
    }

    private static void WriteHeader(ArrayBufferWriter<byte> output, char prefix, int length)
    {
        Span<byte> header = stackalloc byte[16];
        header[0] = (byte)prefix;
        length.TryFormat(header[1..], out var digits, provider: CultureInfo.InvariantCulture);
        output.Write(header[..(1 + digits)]);
        output.Write("\r\n"u8);
    }
}
