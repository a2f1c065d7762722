namespace KvStore.Resp;

/// <summary>The buffer of a request that is too large to be parsed where it was received.</summary>
/// <param name="argumentCount">The number of arguments, including the command name.</param>
internal sealed class LargeRequest(int argumentCount, RequestLimits limits)
{
    // Room for the short arguments that usually follow a large value.
    private const int SpareBytes = 64 << 10;

    private byte[] _buffer = [];
    private int _longestArgument;
    private string? _error;

    /// <summary>The number of bytes consumed so far.</summary>
    public long Length { get; private set; }

    /// <summary>The bytes consumed so far, unless the request <see cref="IsDiscarded"/>.</summary>
    public ReadOnlyMemory<byte> Bytes => _buffer.AsMemory(0, (int)Length);

    /// <summary>What remains of the current bulk string and its line break.</summary>
    public long UnreadBytes { get; set; }

    /// <summary>By how much the buffer must <see cref="Grow"/> for the next argument.</summary>
    public int MissingBytes { get; private set; }

    /// <summary>What the arguments take besides the buffer, until the buffer's first growth has been granted.</summary>
    public long OverheadBytes => _buffer.Length == 0 ? (long)argumentCount * Arguments.OverheadBytes : 0;

    public bool IsDiscarded { get; private set; }

    /// <summary>Prepares for an argument, and discards the request if that exceeds a limit.</summary>
    /// <param name="precedingBytes">The unconsumed bytes before the argument's content.</param>
    /// <returns>False if there are <see cref="MissingBytes"/>.</returns>
    public bool TryMakeRoom(int precedingBytes, int argumentBytes)
    {
        var requiredBytes = Length + precedingBytes + argumentBytes + "\r\n".Length;
        _longestArgument = Math.Max(_longestArgument, argumentBytes);
        if (requiredBytes > limits.MaxRequestBytes)
        {
            Discard(_error);
        }

        if (IsDiscarded || requiredBytes <= _buffer.Length)
        {
            return true;
        }

        var capacity = Math.Max(requiredBytes + SpareBytes, 2L * _buffer.Length);
        MissingBytes = (int)Math.Min(capacity, limits.MaxRequestBytes) - _buffer.Length;
        return false;
    }

    public void Grow()
    {
        var buffer = GC.AllocateUninitializedArray<byte>(_buffer.Length + MissingBytes);
        Bytes.CopyTo(buffer);
        _buffer = buffer;
        MissingBytes = 0;
    }

    /// <summary>Releases the buffer. The rest of the request is only counted.</summary>
    /// <param name="error">Why the caller has rejected the request; null if it exceeds a limit.</param>
    public void Discard(string? error)
    {
        _error = error;
        _buffer = [];
        IsDiscarded = true;
        MissingBytes = 0;
    }

    public void Consume(ref ReadOnlySequence<byte> input, long count)
    {
        if (!IsDiscarded)
        {
            input.Slice(0, count).CopyTo(_buffer.AsSpan((int)Length));
        }

        Length += count;
        input = input.Slice(count);
    }

    /// <summary>Returns the error reply for a discarded request that has been read to its end.</summary>
    public string DescribeRejection() => _error ?? (_longestArgument > limits.MaxValueBytes
        ? CommandException.DescribeValueTooLong(_longestArgument, limits.MaxValueBytes)
        : CommandException.DescribeLimit("ERR the request is too large", Length, limits.MaxRequestBytes));
}
