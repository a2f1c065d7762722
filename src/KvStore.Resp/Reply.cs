using System.Buffers.Text;
using System.Diagnostics.CodeAnalysis;

namespace KvStore.Resp;

/// <summary>A reply to a Redis client, independent of whether it is sent as RESP2 or RESP3.</summary>
/// <param name="Number">The value of an integer, or the item count if <see cref="HasEncodedItems"/>.</param>
/// <param name="Text">The content of a status, error, string or double, or the encoded items.</param>
/// <param name="Items">The items of an aggregate. For a map, keys and values alternate.</param>
public readonly record struct Reply(
    ReplyKind Kind, long Number = 0, ReadOnlyMemory<byte> Text = default, Reply[]? Items = null)
{
    /// <summary>The Redis version whose replies are imitated. Clients use it for feature detection.</summary>
    public const string RedisVersion = "8.8.0";

    // Stands in for the items of an aggregate that holds them encoded.
    private static readonly Reply[] EncodedItems = new Reply[1];

    /// <summary>The simple string <c>OK</c>.</summary>
    public static readonly Reply Ok = Status("OK");

    /// <summary>The reply for a missing value.</summary>
    public static readonly Reply Null = new(ReplyKind.Null);

    /// <summary>The reply for a missing array, as after the timeout of a blocking command.</summary>
    public static readonly Reply NullArray = new(ReplyKind.NullArray);

    /// <summary>Sends nothing to the client.</summary>
    public static readonly Reply None = new(ReplyKind.Sequence, Items: []);

    private readonly Reply[]? _items = Items;

    /// <summary>
    /// The items of an aggregate. For a map, keys and values alternate. Each call decodes encoded items.
    /// </summary>
    public Reply[]? Items
    {
        get => HasEncodedItems ? DecodeItems() : _items;
        init => _items = value;
    }

    /// <summary>
    /// Whether this aggregate has <see cref="Number"/> bulk strings, which <see cref="Text"/> holds as RESP.
    /// </summary>
    public bool HasEncodedItems => _items == EncodedItems;

    /// <summary>The number of items of an aggregate.</summary>
    public long ItemCount => HasEncodedItems ? Number : _items!.Length;

    /// <summary>
    /// The messages that the command publishes, or null if there are none. They are delivered after the command has
    /// completed and before this reply is sent, so a command that is re-executed or rejected has no side effects.
    /// </summary>
    public IReadOnlyList<Publication>? Publications { get; init; }

    /// <summary>Creates an integer.</summary>
    public static implicit operator Reply(long number) => new(ReplyKind.Integer, number);

    /// <summary>Creates a bulk string without copying it, or <see cref="Null"/>.</summary>
    public static implicit operator Reply(ReadOnlyMemory<byte>? value) =>
        value is { } bytes ? new(ReplyKind.Bulk, Text: bytes) : Null;

    /// <summary>Creates a bulk string that refers to the memory, which must not change.</summary>
    public static implicit operator Reply(ReadOnlyMemory<byte> value) => new(ReplyKind.Bulk, Text: value);

    /// <summary>Creates a bulk string that refers to the array, which must not change.</summary>
    public static implicit operator Reply(byte[] value) => new(ReplyKind.Bulk, Text: value);

    /// <summary>Creates a bulk string in UTF-8.</summary>
    public static implicit operator Reply(string text) => new(ReplyKind.Bulk, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates an array.</summary>
    public static implicit operator Reply(Reply[] items) => new(ReplyKind.Array, Items: items);

    /// <summary>Creates a simple string.</summary>
    public static Reply Status(string text) => new(ReplyKind.Status, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates an error. Line breaks, which would corrupt the protocol, become spaces.</summary>
    /// <param name="text">The full error, starting with a code such as <c>ERR</c>.</param>
    public static Reply Error(string text) =>
        new(ReplyKind.Error, Text: Encoding.UTF8.GetBytes(text.ReplaceLineEndings(" ")));

    /// <summary>Collects replies into an array.</summary>
    public static Reply Array(IEnumerable<Reply> replies) => replies.ToArray();

    /// <summary>Creates an array from encoded bulk strings, which are the same in RESP2 and RESP3.</summary>
    internal static Reply EncodedArray(ReadOnlyMemory<byte> bulkStrings, int count) =>
        new(ReplyKind.Array, count, bulkStrings, EncodedItems);

    /// <summary>Creates a map from alternating keys and values. RESP2 sends it as a flat array.</summary>
    public static Reply Map(params Reply[] keysAndValues) => new(ReplyKind.Map, Items: keysAndValues);

    /// <summary>Creates a set. RESP2 sends it as an array.</summary>
    public static Reply Set(params Reply[] items) => new(ReplyKind.Set, Items: items);

    /// <summary>Creates a double from its formatted text. RESP2 sends it as a bulk string.</summary>
    [SuppressMessage("Naming", "CA1720", Justification = "This is the name of the type in RESP.")]
    public static Reply Double(string text) => new(ReplyKind.Double, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates an out-of-band push message. RESP2 sends it as an array.</summary>
    public static Reply Push(params Reply[] items) => new(ReplyKind.Push, Items: items);

    /// <summary>Creates a verbatim string of human-readable text. RESP2 sends it as a bulk string.</summary>
    public static Reply Verbatim(string text) => new(ReplyKind.Verbatim, Text: Encoding.UTF8.GetBytes(text));

    /// <summary>Creates a reply whose shape in RESP3 does not follow from that in RESP2.</summary>
    public static Reply ByProtocol(Reply resp2, Reply resp3) => new(ReplyKind.ByProtocol, Items: [resp2, resp3]);

    /// <summary>Chooses the item of a <see cref="ReplyKind.ByProtocol"/>. Other replies are unchanged.</summary>
    public Reply For(bool isResp3) => Kind == ReplyKind.ByProtocol ? _items![isResp3 ? 1 : 0] : this;

    /// <summary>Converts an array to another aggregate kind. Other replies, such as errors, are unchanged.</summary>
    public Reply As(ReplyKind kind) => Kind == ReplyKind.Array ? this with { Kind = kind } : this;

    /// <summary>Decodes <see cref="Text"/> as UTF-8.</summary>
    public string ToText() => Encoding.UTF8.GetString(Text.Span);

    /// <summary>Serializes the reply and its items.</summary>
    public void WriteTo(IBufferWriter<byte> output, bool isResp3)
    {
        var writer = new ReplyWriter(output, isResp3);
        writer.Write(this);
        writer.Commit();
    }

    /// <summary>Counts the text of the reply and of its items at every depth.</summary>
    public long CountTextBytes()
    {
        long bytes = Text.Length;
        foreach (ref readonly var item in _items.AsSpan())
        {
            bytes += item._items is null ? item.Text.Length : item.CountTextBytes();
        }

        return bytes;
    }

    /// <summary>Returns the size of a line of RESP that holds a type and a number, such as a length.</summary>
    public static int CountHeaderBytes(long number)
    {
        var bytes = number < 0 ? "$-0\r\n".Length : "$0\r\n".Length;
        for (; number is >= 10 or <= -10; number /= 10)
        {
            bytes++;
        }

        return bytes;
    }

    /// <summary>Returns the reply's size in RESP2, except for a few bytes of a nil or a nested pair.</summary>
    public long CountEncodedBytes()
    {
        if (_items is null)
        {
            const int CrLfBytes = 2;
            return Kind is ReplyKind.Bulk or ReplyKind.Double or ReplyKind.Verbatim
                ? CountHeaderBytes(Text.Length) + Text.Length + CrLfBytes
                : Text.IsEmpty ? CountHeaderBytes(Number) : 1 + Text.Length + CrLfBytes;
        }

        long bytes = CountHeaderBytes(ItemCount) + Text.Length;
        foreach (ref readonly var item in HasEncodedItems ? [] : _items.AsSpan())
        {
            bytes += item.CountEncodedBytes();
        }

        return bytes;
    }

    /// <summary>Estimates the memory that the reply keeps alive, in time linear in its number of items.</summary>
    public long EstimateMemoryBytes()
    {
        const int ItemBytes = 48;
        long bytes = Text.Length;
        foreach (ref readonly var item in _items.AsSpan())
        {
            bytes += ItemBytes + item.EstimateMemoryBytes();
        }

        for (var i = 0; i < Publications?.Count; i++)
        {
            bytes += ItemBytes + Publications[i].SizeInBytes;
        }

        return bytes;
    }

    /// <summary>
    /// Copies the text that lies in a buffer, such as a key that the reply quotes from its request, so that the reply
    /// can outlive the buffer.
    /// </summary>
    public Reply DetachFrom(ReadOnlySpan<byte> buffer)
    {
        if (_items is null || HasEncodedItems || buffer.IsEmpty)
        {
            return Text.Span.Overlaps(buffer) ? this with { Text = Text.ToArray() } : this;
        }

        var items = new Reply[_items.Length];
        for (var i = 0; i < items.Length; i++)
        {
            items[i] = _items[i].DetachFrom(buffer);
        }

        return this with { Items = items };
    }

    private Reply[] DecodeItems()
    {
        var items = new Reply[Number];
        var rest = Text;
        for (var i = 0; i < items.Length; i++)
        {
            _ = Utf8Parser.TryParse(rest.Span[1..], out int length, out var digits);
            var start = digits + "$\r\n".Length;
            items[i] = rest.Slice(start, length);
            rest = rest[(start + length + "\r\n".Length)..];
        }

        return items;
    }
}
