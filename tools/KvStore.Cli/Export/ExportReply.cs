using KvStore.Cli.Import;
using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Export;

/// <summary>
/// Reads a node's reply to <c>EXPORT</c>: a header, and an RDB file in pieces. Not thread-safe. Every member can throw
/// <see cref="SourceException"/>.
/// </summary>
internal sealed class ExportReply
{
    private static readonly string[] TransientErrors = ["TRYAGAIN", "LOADING", "CLUSTERDOWN", "MASTERDOWN"];

    private readonly RespClient _client;
    private ReadOnlyMemory<byte> _unread;
    private bool _hasEnded;

    /// <summary>Sends the command, and waits for the header.</summary>
    public ExportReply(RespClient client, string options)
    {
        _client = client;
        Header = ExportHeader.Parse(SourceException.Wrap(() =>
        {
            client.Send(RespClient.Command($"EXPORT {options}"));
            return Read();
        }));
        File = new RdbFile(new RdbReader(ReadAtLeast));
    }

    public ExportHeader Header { get; }

    /// <summary>The number of keys in the pieces so far.</summary>
    public long KeyCount { get; private set; }

    /// <summary>The source code of the function libraries, once <see cref="ReadKeys"/> has ended.</summary>
    public List<ReadOnlyMemory<byte>> Functions => File.Functions;

    private RdbFile File { get; }

    /// <summary>Reads the next piece of the file, or returns null at its end.</summary>
    public ReadOnlyMemory<byte>? ReadPiece()
    {
        if (_hasEnded || SourceException.Wrap(Read).Items is not [var keyCount, var piece])
        {
            _hasEnded = true;
            return null;
        }

        KeyCount = keyCount.Number;
        return piece.Text;
    }

    /// <summary>Lazily reads the whole file. Each key's payload is the oldest that can hold it.</summary>
    public IEnumerable<RdbKey> ReadKeys()
    {
        foreach (var key in File.ReadKeys())
        {
            yield return key.WithOlderPayload(losesState: false) ?? key;
        }

        ReadToEnd();
    }

    /// <summary>Discards the rest of the reply, so that the connection can be used again.</summary>
    public void ReadToEnd()
    {
        while (ReadPiece() is not null)
        {
        }
    }

    private Reply Read()
    {
        var reply = _client.ReadAfterKeepAlives();
        if (reply.Kind != ReplyKind.Error)
        {
            return reply;
        }

        var error = reply.ToText();
        var message = error[(error.StartsWith("ERR ", StringComparison.Ordinal) ? "ERR ".Length : 0)..];
        throw new SourceException(
            message, TransientErrors.Any(code => error.StartsWith(code, StringComparison.Ordinal)));
    }

    private int ReadAtLeast(Span<byte> buffer, int minBytes)
    {
        var count = 0;
        while (count < minBytes)
        {
            if (_unread.IsEmpty)
            {
                _unread = ReadPiece() ?? throw new SourceException("The export has ended early.", isTransient: true);
            }

            var length = Math.Min(_unread.Length, buffer.Length - count);
            _unread.Span[..length].CopyTo(buffer[count..]);
            _unread = _unread[length..];
            count += length;
        }

        return count;
    }
}
