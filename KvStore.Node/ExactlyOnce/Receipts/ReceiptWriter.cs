using System.Runtime.InteropServices;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Collects the replies of one <see cref="RelayAttempt"/> that its proxy may not have received, until the next write
/// takes them into the log in its <see cref="Receipt"/>. Thread-safe.
/// </summary>
/// <remarks>
/// Suppose that a client pipelines <c>GET n</c> and <c>INCR n</c>, and the leader fails after it has logged the
/// <c>INCR</c>. The next leader cannot execute the <c>GET</c> again, because that would see the later increment. So the
/// receipt of the <c>INCR</c> also holds the reply to the <c>GET</c>. A reply leaves this buffer when a receipt takes
/// it, or when the proxy acknowledges it. A session that never writes logs nothing: its reads can be repeated.
/// <para>
/// A reply is <i>omitted</i> from the receipts if it is large or secret, or if there is no memory for it. The next
/// write then waits until the proxy has that reply (see <see cref="FindOmittedBefore"/>). It stops waiting if the
/// client does not read, and a recovery that then needs the reply closes the client's connection.
/// </para>
/// </remarks>
/// <param name="account">The account that is charged for the replies; null for no limit.</param>
internal sealed class ReceiptWriter(RelayAttempt attempt, MemoryAccount? account = null) : IDisposable
{
    /// <summary>
    /// The size of the largest reply to an earlier request that a receipt holds; all of them can have twice as much.
    /// A higher value makes a pipeline of large reads and writes replicate more; a lower one makes more writes wait.
    /// </summary>
    public const int MaxReplyBytes = 128 << 10;

    // A reply occupies more memory than its RESP does. This keeps one that is far too large from being serialized.
    private const int MaxReplyMemoryBytes = 8 * MaxReplyBytes;

    private const int IdleBufferBytes = 1 << 10;
    private const int MaxOmittedRanges = 64;

    private readonly Lock _lock = new();
    private readonly List<(long First, long Last)> _omitted = []; // Positions of replies that the proxy may lack.
    private ArrayBufferWriter<byte> _replies = new();
    private MemoryCharge _charge = new(account, MemoryUse.Commands);
    private long _latestPosition;
    private bool _isDisposed;
    private bool _wasUsed;

    public RelayAttempt Attempt => attempt;

    /// <summary>
    /// Whether the attempt may execute nothing more: it is obsolete, or one of its requests has been left to the next
    /// attempt, which later requests must not overtake. Only the replication loop uses it.
    /// </summary>
    public bool IsFenced { get; set; }

    private Span<byte> Written => MemoryMarshal.AsMemory(_replies.WrittenMemory).Span;

    /// <summary>Keeps the reply to a request that has logged nothing.</summary>
    public void Add(long position, in Reply reply, bool isResp3)
    {
        lock (_lock)
        {
            var start = _replies.WrittenCount;
            var mayFit = reply.Text.Length <= MaxReplyBytes && reply.EstimateMemoryBytes() <= MaxReplyMemoryBytes;
            if (mayFit)
            {
                Append(position, reply, isResp3);
            }

            if (!mayFit || _replies.WrittenCount - start > Receipt.ReplyHeaderBytes + MaxReplyBytes)
            {
                Truncate(start);
                AddOmitted(position, position);
            }

            if (_replies.WrittenCount > 2 * MaxReplyBytes)
            {
                OmitOldest(keptBytes: Receipt.ReplyHeaderBytes + MaxReplyBytes);
            }

            ChargeOrRelease();
        }
    }

    /// <summary>Notes that no receipt is going to have the reply to a request.</summary>
    public void Omit(long position)
    {
        lock (_lock)
        {
            AddOmitted(position, position);
        }
    }

    /// <summary>
    /// Returns the position of the last omitted reply before a write, or 0 if there is none. The proxy should have the
    /// replies up to there before the write is logged.
    /// </summary>
    /// <param name="start">The position at which the write's request starts.</param>
    public long FindOmittedBefore(long start)
    {
        lock (_lock)
        {
            var position = 0L;
            foreach (var (first, last) in _omitted)
            {
                if (first <= start)
                {
                    position = Math.Max(position, Math.Min(last, start));
                }
            }

            return position;
        }
    }

    /// <summary>Returns the receipt for a write, with its reply and those that no earlier receipt has.</summary>
    public ByteString CreateReceipt(long position, in Reply reply, bool isResp3)
    {
        lock (_lock)
        {
            Append(position, reply, isResp3);
            var receipt = TakeReceipt(position, ownReply: null);
            ChargeOrRelease(); // Only now, because the reply to a write may be the only copy of what it has removed.
            return receipt;
        }
    }

    /// <summary>Returns the receipt for a write, with the replies that no earlier receipt has.</summary>
    /// <param name="ownReply">The reply to the write; null if it has none yet, or that is logged in pieces.</param>
    public ByteString CreateReceipt(long position, EncodedReply? ownReply = null)
    {
        lock (_lock)
        {
            return TakeReceipt(position, ownReply);
        }
    }

    /// <summary>Drops the oldest replies, as far as the proxy has received them.</summary>
    public void Acknowledge(long answeredPosition)
    {
        lock (_lock)
        {
            ReadOnlySpan<byte> kept = Written;
            for (var rest = kept; !rest.IsEmpty; kept = rest)
            {
                Receipt.ReadReply(ref rest, answeredPosition, out var position);
                if (position > answeredPosition)
                {
                    break;
                }
            }

            Keep(kept);
            for (var i = _omitted.Count - 1; i >= 0; i--)
            {
                if (_omitted[i].Last <= answeredPosition)
                {
                    _omitted.RemoveAt(i);
                }
            }
        }
    }

    /// <summary>Frees a large buffer if no reply has been added since the previous call.</summary>
    /// <remarks>The proxy acknowledges a reply only with the client's next request, which may never come.</remarks>
    public void ReleaseIfUnused()
    {
        lock (_lock)
        {
            if (!_wasUsed && _replies.Capacity > IdleBufferBytes)
            {
                Release();
            }

            _wasUsed = false;
        }
    }

    /// <summary>Ends the charge. The commands that are still in flight get their receipts all the same.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
            _charge.Set(0);
        }
    }

    private void Append(long position, in Reply reply, bool isResp3)
    {
        _wasUsed = true;
        _latestPosition = Math.Max(_latestPosition, position);
        var start = _replies.WrittenCount;
        _replies.GetSpan(Receipt.ReplyHeaderBytes);
        _replies.Advance(Receipt.ReplyHeaderBytes);
        reply.WriteTo(_replies, isResp3);
        var replyBytes = _replies.WrittenCount - start - Receipt.ReplyHeaderBytes;
        Receipt.WriteReplyHeader(Written[start..], position, replyBytes);
    }

    private void ChargeOrRelease()
    {
        if (!_isDisposed && !_charge.TrySet(_replies.Capacity))
        {
            Release();
        }
    }

    // Makes room by omitting the oldest replies. The proxy has probably received those, so a write need not wait long.
    private void OmitOldest(int keptBytes)
    {
        var first = long.MaxValue;
        var last = 0L;
        ReadOnlySpan<byte> kept = Written;
        while (kept.Length > keptBytes)
        {
            Receipt.ReadReply(ref kept, _latestPosition, out var position);
            first = Math.Min(first, position);
            last = Math.Max(last, position);
        }

        if (last > 0)
        {
            AddOmitted(first, last);
            Keep(kept);
        }
    }

    // When the list is full, its last range grows. A range that is too wide only makes a write wait for more replies
    // than it needs to.
    private void AddOmitted(long first, long last)
    {
        if (_omitted.Count < MaxOmittedRanges)
        {
            _omitted.Add((first, last));
        }
        else
        {
            _omitted[^1] = (Math.Min(_omitted[^1].First, first), Math.Max(_omitted[^1].Last, last));
        }
    }

    private void Keep(ReadOnlySpan<byte> newest)
    {
        if (newest.Length < _replies.WrittenCount)
        {
            newest.CopyTo(Written);
            Truncate(newest.Length);
        }
    }

    // Moves the replies up to a position from the buffer into a receipt. A later request can get its reply while the
    // write is in flight. That reply stays in the buffer for the next receipt.
    private ByteString TakeReceipt(long position, EncodedReply? ownReply)
    {
        if (_latestPosition <= position)
        {
            var whole = Receipt.Encode(attempt.SessionId, position, Written, ownReply);
            Truncate(0);
            return whole;
        }

        var written = Written;
        var taken = ArrayPool<byte>.Shared.Rent(written.Length);
        var takenBytes = 0;
        var keptBytes = 0;
        for (ReadOnlySpan<byte> rest = written; !rest.IsEmpty;)
        {
            var encoded = rest;
            Receipt.ReadReply(ref rest, position, out var replyPosition);
            encoded = encoded[..^rest.Length];
            if (replyPosition > position)
            {
                encoded.CopyTo(written[keptBytes..]);
                keptBytes += encoded.Length;
            }
            else
            {
                encoded.CopyTo(taken.AsSpan(takenBytes));
                takenBytes += encoded.Length;
            }
        }

        var receipt = Receipt.Encode(attempt.SessionId, position, taken.AsSpan(0, takenBytes), ownReply);
        ArrayPool<byte>.Shared.Return(taken);
        Truncate(keptBytes);
        return receipt;
    }

    private void Truncate(int length)
    {
        _replies.ResetWrittenCount(); // This keeps the content.
        _replies.Advance(length);
    }

    private void Release()
    {
        OmitOldest(keptBytes: 0);
        _replies = new ArrayBufferWriter<byte>();
        _charge.Set(0);
    }
}
