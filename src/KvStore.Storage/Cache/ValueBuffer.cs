namespace KvStore.Storage;

/// <summary>
/// Takes the copies of cached strings for a reader that is done with them before its next command, so that a
/// <c>GET</c> allocates nothing. Not thread-safe.
/// </summary>
public sealed class ValueBuffer
{
    private const int CapacityBytes = 16 << 10;
    private const byte Poison = 0xDD;

    private readonly byte[] _bytes = new byte[CapacityBytes];
    private int _length;

    /// <summary>The copies since the last <see cref="Reset"/>.</summary>
    public ReadOnlySpan<byte> Used => _bytes.AsSpan(0, _length);

    /// <summary>Invalidates all copies. They are overwritten, so that keeping one shows in tests.</summary>
    public void Reset()
    {
        _bytes.AsSpan(0, _length).Fill(Poison);
        _length = 0;
    }

    /// <summary>Copies a value into the buffer, or to the heap if it does not fit.</summary>
    internal ReadOnlyMemory<byte> Copy(ReadOnlySpan<byte> value)
    {
        if (!value.TryCopyTo(_bytes.AsSpan(_length)))
        {
            return value.ToArray();
        }

        _length += value.Length;
        return _bytes.AsMemory(_length - value.Length, value.Length);
    }
}
