namespace KvStore.Proxy;

/// <summary>
/// The bytes of a client's requests that the next leader might have to receive: those from
/// <see cref="ReplayPosition"/> on. This class is thread-safe.
/// </summary>
/// <remarks>
/// When the bytes exceed a limit, the log drops them, and the session cannot move until they are answered. Waiting for
/// room instead would deadlock on a large request, and on a client that sends a whole pipeline before it reads.
/// </remarks>
internal sealed class RequestLog : IDisposable
{
    private const int MinBufferBytes = 1 << 10;
    private const int MaxUncountedBytes = 32 << 10;
    private const int MaxBufferBytes = 16 << 20;
    private const long MaxProcessBytes = 128 << 20;

    private static long _processBytes; // The buffers of all logs that are larger than MaxUncountedBytes.

    private readonly Lock _gate = new();
    private byte[] _buffer = [];
    private int _offset;
    private int _count; // The log holds the last _count bytes before _endPosition.
    private long _endPosition;

    /// <summary>The requests before this position have their replies.</summary>
    public long AnsweredPosition { get; private set; }

    /// <summary>The answered requests from this position on have left state behind, such as an open MULTI.</summary>
    public long ReplayPosition { get; private set; }

    /// <summary>Whether no byte from <see cref="ReplayPosition"/> on has been dropped.</summary>
    public bool IsComplete => _endPosition - _count <= ReplayPosition;

    /// <summary>Whether any byte follows <see cref="AnsweredPosition"/>, even one that has been dropped.</summary>
    public bool HasUnanswered => _endPosition > AnsweredPosition;

    /// <summary>The requests to replay. Valid only if <see cref="IsComplete"/>, and until the log changes.</summary>
    public ReadOnlyMemory<byte> Answered => _buffer.AsMemory(_offset, (int)(AnsweredPosition - ReplayPosition));

    /// <summary>The bytes that follow <see cref="Answered"/>, under the same conditions.</summary>
    public ReadOnlyMemory<byte> Unanswered => _buffer.AsMemory(_offset, _count)[Answered.Length..];

    public void Append(ReadOnlySpan<byte> bytes)
    {
        lock (_gate)
        {
            _endPosition += bytes.Length;
            if (_buffer.Length - _offset - _count >= bytes.Length || TryMakeRoom(bytes.Length))
            {
                bytes.CopyTo(_buffer.AsSpan(_offset + _count));
                _count += bytes.Length;
            }
            else
            {
                Clear();
            }
        }
    }

    /// <summary>Applies a checkpoint, and releases the bytes that are no longer needed.</summary>
    public void Advance(long answeredPosition, long replayPosition)
    {
        lock (_gate)
        {
            AnsweredPosition = answeredPosition;
            ReplayPosition = replayPosition;
            var neededBytes = (int)Math.Min(_count, _endPosition - replayPosition);
            _offset += _count - neededBytes;
            _count = neededBytes;
            if (_count == 0)
            {
                Clear();
            }
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            Clear();
        }
    }

    private static long CountProcessBytes(int bufferBytes, int sign) =>
        bufferBytes > MaxUncountedBytes ? Interlocked.Add(ref _processBytes, sign * bufferBytes) : 0;

    // The new buffer has at least a quarter to spare, so that a long pipeline is not copied on every append.
    private bool TryMakeRoom(int bytes)
    {
        var requiredBytes = (long)_count + bytes + (_count / 4);
        if (requiredBytes > MaxBufferBytes)
        {
            return false;
        }

        var buffer = ArrayPool<byte>.Shared.Rent(Math.Max(MinBufferBytes, (int)requiredBytes));
        var count = _count;
        _buffer.AsSpan(_offset, count).CopyTo(buffer);
        Clear();
        _buffer = buffer;
        _count = count;
        return CountProcessBytes(buffer.Length, sign: 1) <= MaxProcessBytes;
    }

    private void Clear()
    {
        CountProcessBytes(_buffer.Length, sign: -1);
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = [];
        _offset = 0;
        _count = 0;
    }
}
