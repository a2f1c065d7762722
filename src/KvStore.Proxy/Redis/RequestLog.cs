using System.Numerics;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// The bytes of a client's requests that the next leader might have to receive: those from
/// <see cref="ReplayPosition"/> on. This class is thread-safe.
/// </summary>
/// <remarks>
/// When a large log cannot grow because memory is scarce, it drops its bytes, and the session cannot move until they
/// are answered. Waiting for room instead would deadlock on a large request, and on a client that sends a whole
/// pipeline before it reads.
/// </remarks>
/// <param name="account">Is charged for the log; null for no limit.</param>
internal sealed class RequestLog(MemoryAccount? account = null) : IDisposable
{
    private const int MinBufferBytes = 1 << 10;
    private const int SmallBufferBytes = 32 << 10; // A log of this size is never dropped.

    private readonly Lock _gate = new();
    private MemoryCharge _charge = new(account, MemoryUse.Request);
    private byte[] _buffer = [];
    private int _offset;
    private int _count; // The log holds the last _count bytes before EndPosition.
    private long _acknowledgedPosition;
    private (long Position, long AfterIndex)? _next; // What AfterIndex becomes once that position is answered.

    /// <summary>The requests before this position have their replies.</summary>
    public long AnsweredPosition { get; private set; }

    /// <summary>The answered requests from this position on have left state behind, such as an open MULTI.</summary>
    public long ReplayPosition { get; private set; }

    /// <summary>The position after the last byte that has been appended.</summary>
    public long EndPosition { get; private set; }

    /// <summary>A committed log index that precedes the receipts of all unanswered requests.</summary>
    public long AfterIndex { get; private set; }

    /// <summary>Whether no byte from <see cref="ReplayPosition"/> on has been dropped.</summary>
    public bool IsComplete => EndPosition - _count <= ReplayPosition;

    /// <summary>The position that replies will reach or pass. Empty lines at the end are never answered.</summary>
    public long AwaitedPosition { get; private set; }

    public bool AwaitsReply => AwaitedPosition > AnsweredPosition;

    /// <summary>The requests to replay. Valid only if <see cref="IsComplete"/>, and until the log changes.</summary>
    public ReadOnlyMemory<byte> Answered => _buffer.AsMemory(_offset, (int)(AnsweredPosition - ReplayPosition));

    /// <summary>The bytes that follow <see cref="Answered"/>, under the same conditions.</summary>
    public ReadOnlyMemory<byte> Unanswered => _buffer.AsMemory(_offset, _count)[Answered.Length..];

    /// <param name="commitIndex">An index that was committed before these bytes are sent to a node.</param>
    public void Append(ReadOnlySpan<byte> bytes, long commitIndex = 0)
    {
        lock (_gate)
        {
            if (AwaitsReply)
            {
                _next ??= (EndPosition, commitIndex);
            }
            else
            {
                AfterIndex = commitIndex;
                _next = null;
            }

            if (bytes.TrimEnd("\r\n"u8).Length is > 0 and var awaitedBytes)
            {
                AwaitedPosition = EndPosition + awaitedBytes;
            }

            EndPosition += bytes.Length;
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
    /// <exception cref="InvalidDataException">The positions are not those of the client's requests.</exception>
    public void Advance(long answeredPosition, long replayPosition)
    {
        lock (_gate)
        {
            if (replayPosition < 0 || replayPosition > answeredPosition || answeredPosition > EndPosition)
            {
                throw new InvalidDataException(
                    $"The node sent a checkpoint from {replayPosition} to {answeredPosition} in {EndPosition} bytes.");
            }

            if (_next is var (position, afterIndex) && position <= answeredPosition)
            {
                AfterIndex = Math.Max(AfterIndex, afterIndex);
                _next = null;
            }

            AnsweredPosition = answeredPosition;
            ReplayPosition = replayPosition;
            var neededBytes = (int)Math.Min(_count, EndPosition - replayPosition);
            _offset += _count - neededBytes;
            _count = neededBytes;
            if (_count == 0)
            {
                Clear();
            }
        }
    }

    /// <summary>Copies <see cref="Unanswered"/> while replies may arrive. The log must be complete.</summary>
    public byte[] CopyUnanswered()
    {
        lock (_gate)
        {
            return Unanswered.ToArray();
        }
    }

    /// <summary>Returns by how much <see cref="AnsweredPosition"/> has grown since the previous call.</summary>
    public int TakeAnsweredBytes()
    {
        lock (_gate)
        {
            var bytes = int.CreateSaturating(AnsweredPosition - _acknowledgedPosition);
            _acknowledgedPosition = AnsweredPosition;
            return bytes;
        }
    }

    /// <summary>Notes that no unanswered request had been logged when an index was committed.</summary>
    public void RaiseAfterIndex(long commitIndex)
    {
        lock (_gate)
        {
            AfterIndex = Math.Max(AfterIndex, commitIndex);
        }
    }

    /// <summary>Prepares for a leader whose log may be shorter, because the cluster has been recovered.</summary>
    /// <returns>The new <see cref="AfterIndex"/>.</returns>
    public long LimitAfterIndex(long commitIndex)
    {
        lock (_gate)
        {
            _next = null;
            return AfterIndex = Math.Min(AfterIndex, commitIndex);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            Clear();
        }
    }

    // The new buffer has at least a quarter to spare, so that a long pipeline is not copied on every append.
    private bool TryMakeRoom(int bytes)
    {
        var requiredBytes = Math.Max(MinBufferBytes, (long)_count + bytes + (_count / 4));
        var capacity = (long)BitOperations.RoundUpToPowerOf2((ulong)requiredBytes);
        var isScarce = account?.Budget.WouldBeScarce(capacity - _buffer.Length) == true;
        if (capacity > Array.MaxLength || (capacity > SmallBufferBytes && isScarce))
        {
            return false;
        }

        var buffer = BufferPool.Rent((int)capacity);
        _buffer.AsSpan(_offset, _count).CopyTo(buffer);
        ReplaceBuffer(buffer);
        return true;
    }

    private void Clear()
    {
        ReplaceBuffer([]);
        _count = 0;
    }

    private void ReplaceBuffer(byte[] buffer)
    {
        BufferPool.Return(_buffer);
        _buffer = buffer;
        _offset = 0;

        // The smallest buffer is part of MemoryBudget.ConnectionBytes, so a short request takes no lock of the budget.
        _charge.Set(buffer.Length > MinBufferBytes ? buffer.Length : 0);
    }
}
