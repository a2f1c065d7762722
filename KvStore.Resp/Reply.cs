using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>
/// The kinds of replies, by the signs that RESP3 has for them. RESP2 knows the first five, and gets the others as what
/// comes closest.
/// </summary>
internal enum ReplyKind : byte
{
    Status = (byte)'+',
    Error = (byte)'-',
    Integer = (byte)':',
    Bulk = (byte)'$',
    Array = (byte)'*',
    Map = (byte)'%',
    Set = (byte)'~',
    Verbatim = (byte)'=',
    Double = (byte)',',
    Push = (byte)'>',
    Null = (byte)'_',
    NullArray = 0,

    /// <summary>Names and values: an array of pairs in RESP3, and one array of all in RESP2.</summary>
    Pairs = 1,

    /// <summary>The same as a map in RESP3, and an array of pairs in RESP2.</summary>
    MapOrPairs = 2,

    /// <summary>Several replies to one command, one after another.</summary>
    Sequence = 3,

    /// <summary>How many clients of this node hear what it tells: a number that comes when they are told.</summary>
    ReceiverCount = 4,
}

/// <summary>What a client is told, whichever version of the protocol it speaks.</summary>
/// <param name="Number">Of an integer.</param>
/// <param name="Text">Of a status, an error or a string.</param>
/// <param name="Items">Of an array, a set or a map, whose keys and values take turns.</param>
internal readonly record struct Reply(
    ReplyKind Kind, long Number = 0, ReadOnlyMemory<byte> Text = default, Reply[]? Items = null)
{
    /// <summary>Whose replies these are; clients decide by it what they may ask for.</summary>
    public const string RedisVersion = "8.8.0";

    private const int HeadBytesMax = 32;
    private const int ArrayBytesMax = 64 << 20;

    public static readonly Reply Ok = Status("OK");
    public static readonly Reply Null = new(ReplyKind.Null);
    public static readonly Reply NullArray = new(ReplyKind.NullArray);

    /// <summary>Not a word.</summary>
    public static readonly Reply None = new(ReplyKind.Sequence, Items: []);

    /// <summary>
    /// What others are to be told once the command is done, and before its client has the reply; null for nothing.
    /// </summary>
    public IReadOnlyList<Publication>? Publications { get; init; }

    public static implicit operator Reply(long number) => new(ReplyKind.Integer, number);

    public static implicit operator Reply(ReadOnlyMemory<byte>? value) =>
        value is { } bytes ? new(ReplyKind.Bulk, Text: bytes) : Null;

    public static implicit operator Reply(ReadOnlyMemory<byte> value) => new(ReplyKind.Bulk, Text: value);

    public static implicit operator Reply(byte[] value) => new(ReplyKind.Bulk, Text: value);

    public static implicit operator Reply(string text) => new(ReplyKind.Bulk, Text: Encoding.UTF8.GetBytes(text));

    public static implicit operator Reply(Reply[] items) => new(ReplyKind.Array, Items: items);

    public static Reply Status(string text) => new(ReplyKind.Status, Text: Encoding.UTF8.GetBytes(text));

    /// <param name="text">Begins with a word that clients know it by, such as <c>ERR</c>.</param>
    public static Reply Error(string text) =>
        new(ReplyKind.Error, Text: Encoding.UTF8.GetBytes(text.ReplaceLineEndings(" ")));

    /// <summary>
    /// Makes an array of replies as they come, or an error where they need too much memory (BOUNDED).
    /// </summary>
    public static Reply Array(IEnumerable<Reply> replies)
    {
        var items = new List<Reply>();
        var bytes = 0L;
        foreach (var reply in replies)
        {
            items.Add(reply);
            bytes += reply.Text.Length + (reply.Items?.Sum(item => item.Text.Length) ?? 0);
            if (bytes > ArrayBytesMax)
            {
                return Error($"ERR the reply would have more than {ArrayBytesMax} bytes: ask for fewer keys at once");
            }
        }

        return items.ToArray();
    }

    public static Reply Map(params Reply[] keysAndValues) => new(ReplyKind.Map, Items: keysAndValues);

    public static Reply Set(params Reply[] items) => new(ReplyKind.Set, Items: items);

    /// <summary>A number with a fraction, as it is written.</summary>
    public static Reply Double(string text) => new(ReplyKind.Double, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>The same items as a map, a set or pairs; an error stays one.</summary>
    public Reply As(ReplyKind kind) => Kind == ReplyKind.Array ? this with { Kind = kind } : this;

    /// <summary>What comes between replies, or in RESP2 in place of one.</summary>
    public static Reply Push(params Reply[] items) => new(ReplyKind.Push, Items: items);

    /// <summary>Text for people.</summary>
    public static Reply Verbatim(string text) => new(ReplyKind.Verbatim, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>What a status, an error or a string says.</summary>
    public string ToText() => Encoding.UTF8.GetString(Text.Span);

    public void WriteTo(IBufferWriter<byte> output, bool isResp3)
    {
        var span = output.GetSpan(HeadBytesMax + Text.Length);
        span[0] = (byte)Kind;
        output.Advance(Kind switch
        {
            ReplyKind.Null or ReplyKind.NullArray =>
                Put(span, 0, isResp3 ? "_"u8 : Kind == ReplyKind.Null ? "$-1"u8 : "*-1"u8),
            ReplyKind.Integer or ReplyKind.ReceiverCount => PutHead(span, ReplyKind.Integer, Number),
            ReplyKind.Status or ReplyKind.Error => Put(span, 1, Text.Span),
            ReplyKind.Verbatim when isResp3 =>
                Put(span, Put(span, PutHead(span, Kind, Text.Length + 4), "txt:"u8) - 2, Text.Span),
            ReplyKind.Double when isResp3 => Put(span, 1, Text.Span),
            ReplyKind.Bulk or ReplyKind.Verbatim or ReplyKind.Double =>
                Put(span, PutHead(span, ReplyKind.Bulk, Text.Length), Text.Span),
            ReplyKind.MapOrPairs => PutHead(span, isResp3 ? ReplyKind.Map : ReplyKind.Array, Items!.Length / 2),
            ReplyKind.Sequence => 0,
            ReplyKind.Pairs => PutHead(span, ReplyKind.Array, Items!.Length / (isResp3 ? 2 : 1)),
            _ => PutHead(
                span, isResp3 ? Kind : ReplyKind.Array, Items!.Length / (isResp3 && Kind == ReplyKind.Map ? 2 : 1)),
        });
        for (var i = 0; i < Items?.Length; i++)
        {
            if (Kind == (isResp3 ? ReplyKind.Pairs : ReplyKind.MapOrPairs) && i % 2 == 0)
            {
                output.Write("*2\r\n"u8);
            }

            Items[i].WriteTo(output, isResp3);
        }
    }

    private static int PutHead(Span<byte> span, ReplyKind kind, long number)
    {
        span[0] = (byte)kind;
        Utf8Formatter.TryFormat(number, span[1..], out var digits);
        return Put(span, 1 + digits, default);
    }

    private static int Put(Span<byte> span, int at, ReadOnlySpan<byte> text)
    {
        text.CopyTo(span[at..]);
        "\r\n"u8.CopyTo(span[(at + text.Length)..]);
        return at + text.Length + 2;
    }
}
