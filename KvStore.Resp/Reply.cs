using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>A reply to a Redis client, independent of whether it is sent as RESP2 or RESP3.</summary>
/// <param name="Number">The value of an integer.</param>
/// <param name="Text">The content of a status, error, string or double.</param>
/// <param name="Items">The items of an aggregate. For a map, keys and values alternate.</param>
internal readonly record struct Reply(
    ReplyKind Kind, long Number = 0, ReadOnlyMemory<byte> Text = default, Reply[]? Items = null)
{
    /// <summary>The Redis version whose replies are imitated. Clients use it for feature detection.</summary>
    public const string RedisVersion = "8.8.0";

    private const int MaxFramingBytes = 32;
    private const int MaxArrayBytes = 64 << 20;

    public static readonly Reply Ok = Status("OK");
    public static readonly Reply Null = new(ReplyKind.Null);
    public static readonly Reply NullArray = new(ReplyKind.NullArray);

    /// <summary>Sends nothing to the client.</summary>
    public static readonly Reply None = new(ReplyKind.Sequence, Items: []);

    /// <summary>
    /// The messages that the command publishes, or null if there are none. They are delivered after the command has
    /// completed and before this reply is sent, so a command that is re-executed or rejected has no side effects.
    /// </summary>
    public IReadOnlyList<Publication>? Publications { get; init; }

    private static ReadOnlySpan<byte> CrLf => "\r\n"u8;

    public static implicit operator Reply(long number) => new(ReplyKind.Integer, number);

    public static implicit operator Reply(ReadOnlyMemory<byte>? value) =>
        value is { } bytes ? new(ReplyKind.Bulk, Text: bytes) : Null;

    public static implicit operator Reply(ReadOnlyMemory<byte> value) => new(ReplyKind.Bulk, Text: value);

    public static implicit operator Reply(byte[] value) => new(ReplyKind.Bulk, Text: value);

    public static implicit operator Reply(string text) => new(ReplyKind.Bulk, Text: Encoding.UTF8.GetBytes(text));

    public static implicit operator Reply(Reply[] items) => new(ReplyKind.Array, Items: items);

    /// <summary>Creates a simple string.</summary>
    public static Reply Status(string text) => new(ReplyKind.Status, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates an error. Line breaks, which would corrupt the protocol, become spaces.</summary>
    /// <param name="text">The full error, starting with a code such as <c>ERR</c>.</param>
    public static Reply Error(string text) =>
        new(ReplyKind.Error, Text: Encoding.UTF8.GetBytes(text.ReplaceLineEndings(" ")));

    /// <summary>Collects replies into an array, or returns an error as soon as they exceed the size limit.</summary>
    public static Reply Array(IEnumerable<Reply> replies)
    {
        var items = new List<Reply>();
        var bytes = 0L;
        foreach (var reply in replies)
        {
            items.Add(reply);
            bytes += reply.Text.Length + (reply.Items?.Sum(item => item.Text.Length) ?? 0);
            if (bytes > MaxArrayBytes)
            {
                return Error($"ERR the reply would exceed {MaxArrayBytes} bytes; request less data at a time");
            }
        }

        return items.ToArray();
    }

    public static Reply Map(params Reply[] keysAndValues) => new(ReplyKind.Map, Items: keysAndValues);

    public static Reply Set(params Reply[] items) => new(ReplyKind.Set, Items: items);

    /// <summary>Creates a double from its formatted text. RESP2 sends it as a bulk string.</summary>
    public static Reply Double(string text) => new(ReplyKind.Double, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates an out-of-band push message. RESP2 sends it as an array.</summary>
    public static Reply Push(params Reply[] items) => new(ReplyKind.Push, Items: items);

    /// <summary>Creates a verbatim string of human-readable text. RESP2 sends it as a bulk string.</summary>
    public static Reply Verbatim(string text) => new(ReplyKind.Verbatim, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Converts an array to another aggregate kind. Other replies, such as errors, are unchanged.</summary>
    public Reply As(ReplyKind kind) => Kind == ReplyKind.Array ? this with { Kind = kind } : this;

    /// <summary>Decodes <see cref="Text"/> as UTF-8.</summary>
    public string ToText() => Encoding.UTF8.GetString(Text.Span);

    /// <summary>Serializes the reply and its items.</summary>
    public void WriteTo(IBufferWriter<byte> output, bool isResp3)
    {
        var buffer = output.GetSpan(MaxFramingBytes + Text.Length);
        output.Advance(WriteWithoutItems(buffer, isResp3));
        if (Items is null)
        {
            return;
        }

        var nestsPairs = Kind == (isResp3 ? ReplyKind.Pairs : ReplyKind.MapOrPairs);
        for (var i = 0; i < Items.Length; i++)
        {
            if (nestsPairs && i % 2 == 0)
            {
                output.Write("*2\r\n"u8);
            }

            Items[i].WriteTo(output, isResp3);
        }
    }

    /// <summary>Writes a type prefix, a number and CRLF at the start of the buffer.</summary>
    /// <returns>The offset after the CRLF.</returns>
    private static int WriteHeader(Span<byte> buffer, ReplyKind kind, long number)
    {
        buffer[0] = (byte)kind;
        Utf8Formatter.TryFormat(number, buffer[1..], out var digits);
        return WriteLine(buffer, 1 + digits, default);
    }

    /// <summary>Writes text and CRLF at an offset.</summary>
    /// <returns>The offset after the CRLF.</returns>
    private static int WriteLine(Span<byte> buffer, int offset, ReadOnlySpan<byte> text)
    {
        text.CopyTo(buffer[offset..]);
        CrLf.CopyTo(buffer[(offset + text.Length)..]);
        return offset + text.Length + CrLf.Length;
    }

    /// <summary>Writes a whole scalar, or the header of an aggregate.</summary>
    /// <returns>The number of bytes written.</returns>
    private int WriteWithoutItems(Span<byte> buffer, bool isResp3)
    {
        switch (Kind)
        {
            case ReplyKind.Null:
                return WriteLine(buffer, 0, isResp3 ? "_"u8 : "$-1"u8);
            case ReplyKind.NullArray:
                return WriteLine(buffer, 0, isResp3 ? "_"u8 : "*-1"u8);
            case ReplyKind.Integer or ReplyKind.ReceiverCount:
                return WriteHeader(buffer, ReplyKind.Integer, Number);
            case ReplyKind.Status or ReplyKind.Error:
            case ReplyKind.Double when isResp3:
                buffer[0] = (byte)Kind;
                return WriteLine(buffer, 1, Text.Span);
            case ReplyKind.Verbatim when isResp3:
                var format = "txt:"u8;
                var offset = WriteHeader(buffer, Kind, format.Length + Text.Length);
                format.CopyTo(buffer[offset..]);
                return WriteLine(buffer, offset + format.Length, Text.Span);
            case ReplyKind.Bulk or ReplyKind.Verbatim or ReplyKind.Double:
                return WriteLine(buffer, WriteHeader(buffer, ReplyKind.Bulk, Text.Length), Text.Span);
            case ReplyKind.Sequence:
                return 0;
            case ReplyKind.Map or ReplyKind.MapOrPairs when isResp3:
                return WriteHeader(buffer, ReplyKind.Map, Items!.Length / 2);
            case ReplyKind.MapOrPairs:
            case ReplyKind.Pairs when isResp3:
                return WriteHeader(buffer, ReplyKind.Array, Items!.Length / 2);
            default:
                return WriteHeader(buffer, isResp3 ? Kind : ReplyKind.Array, Items!.Length);
        }
    }
}
