using System.Runtime.CompilerServices;

namespace KvStore.Resp;

/// <summary>
/// Collects bulk strings into an array reply. They are encoded as they come, which spares each a <see cref="Reply"/> of
/// its own, unless they are so large that copying them twice would cost more.
/// </summary>
public ref struct BulkArrayBuilder
{
    private const int InitialBufferBytes = 64 << 10;
    private const int MaxShortBytes = 64; // The buffer grows for strings that are cheaper to copy than to refer to.

    [ThreadStatic]
    private static byte[]? _threadBuffer;

    private readonly byte[] _initialBuffer;
    private byte[] _buffer;
    private int _length;
    private int _count;
    private List<Reply>? _items; // Replaces the buffer once a long string does not fit.

    /// <summary>Starts an empty array. It borrows the thread's buffer until <see cref="Build"/>.</summary>
    public BulkArrayBuilder()
    {
        _buffer = _initialBuffer = _threadBuffer ?? new byte[InitialBufferBytes];
        _threadBuffer = null;
    }

    /// <summary>Appends a bulk string.</summary>
    /// <param name="value">The string. It may be used without being copied, and must not change.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Add(ReadOnlyMemory<byte> value)
    {
        if (_items is null && value.Length <= _buffer.Length - ReplyWriter.MaxFramingBytes - _length)
        {
            _length += ReplyWriter.WriteBulk(_buffer.AsSpan(_length), value.Span);
            _count++;
        }
        else
        {
            AddBeyondBuffer(value);
        }
    }

    /// <summary>Returns the strings as an aggregate.</summary>
    public readonly Reply Build(ReplyKind kind = ReplyKind.Array)
    {
        var array = _items is null ? CopyEncoded() : _items.ToArray();
        _threadBuffer = _initialBuffer;
        return array.As(kind);
    }

    private void AddBeyondBuffer(ReadOnlyMemory<byte> value)
    {
        if (_items is null && value.Length <= MaxShortBytes)
        {
            Array.Resize(ref _buffer, 2 * _buffer.Length);
            Add(value);
        }
        else
        {
            _items ??= [.. CopyEncoded().Items!];
            _items.Add(value);
        }
    }

    private readonly Reply CopyEncoded() => Reply.EncodedArray(_buffer.AsSpan(0, _length).ToArray(), _count);
}
