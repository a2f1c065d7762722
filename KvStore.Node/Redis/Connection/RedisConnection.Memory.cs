using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <content>
/// Keeps the large requests and the unread large replies of all clients within the node's memory (the Bounded
/// Resources invariant).
/// </content>
internal sealed partial class RedisConnection
{
    // Deferred commands execute after later ones. The replies of those stay below this limit, because they fill the
    // reply queue, so a command never waits for replies that can only be sent after its own.
    private const int MaxPipelinedReplyBytes = ReplyQueue.MaxPendingBytes + Limits.MaxRequestBytes;

    private static readonly TimeSpan ReplyPollInterval = TimeSpan.FromMilliseconds(5);

    // Longer than the stall timeout, so that the wait outlasts a client that has just stopped reading.
    private static readonly TimeSpan ReplyWaitTimeout = LargeRequestBudget.StallTimeout * 1.5;

    private LargeRequestBudget.Account? _requestMemory; // Null while the client holds none.
    private long _flushedBytes;
    private long _admittedReplyBytes; // A large reply that is not in the output yet.
    private ReadProgress? _readProgress;

    /// <summary>The size of the replies that the node holds for this client. Thread-safe.</summary>
    /// <remarks>It is zero with the runtime's sockets, which do not report what they have sent.</remarks>
    public long UnsentBytes => transport is ISendProgress progress
        ? Volatile.Read(ref _flushedBytes) - progress.SentBytes + UnwrittenBytes
        : 0;

    private long UnwrittenBytes => Math.Max(Volatile.Read(ref _admittedReplyBytes), Replies.LargeReplyBytes);

    // The node has nothing to do for the client until it sends more, or until its blocking command is served.
    private void OnIdle()
    {
        if (_requestMemory is { } account)
        {
            listener.RequestBudget.OnIdle(account, _consumedBytes);
        }

        if (!Replies.HasPending)
        {
            Volatile.Write(ref _admittedReplyBytes, 0); // CLIENT REPLY may have suppressed the reply.
        }
    }

    /// <summary>Answers a discarded request, or gets the memory for which the request reader waits.</summary>
    private async ValueTask ResumeReaderAsync()
    {
        if (_requestReader.Rejection is { } rejection)
        {
            _requestReader.Rejection = null;
            Multi?.OnRejected();
            Replies.Add(Reply.Error(rejection));
            Replies.EndCommand();
            Relay?.OnRequest(_consumedBytes - _requestEnd);
            _requestEnd = _consumedBytes;
            await SettleRequestMemoryAsync();
        }
        else if (await TryReserveAsync(_requestReader.MissingBytes))
        {
            _requestReader.GrantMemory();
        }
        else
        {
            _requestReader.Reject(DescribeMissingMemory("requests", _requestReader.MissingBytes));
        }
    }

    /// <summary>
    /// Runs after a request of a client that holds memory, or that has queued a lot. Memory is returned once the
    /// commands have replied, and a transaction of many small commands counts like one large request.
    /// </summary>
    private async ValueTask SettleRequestMemoryAsync()
    {
        if (Multi is null)
        {
            await DrainRepliesAsync(drainAll: true);
            ReleaseRequestMemory();
        }
        else if (GetUnreservedMultiBytes() is > Limits.LargeBytes and var bytes && !await TryReserveAsync(bytes))
        {
            Multi.OnRejected();
        }
    }

    private long GetUnreservedMultiBytes() =>
        Multi is { HasErrors: false } multi ? multi.ReceivedBytes - (_requestMemory?.Bytes ?? 0) : 0;

    private async Task<bool> TryReserveAsync(long bytes)
    {
        await SendReadyAsync();
        _requestMemory ??= new LargeRequestBudget.Account(Abort);
        return await listener.RequestBudget.TryReserveAsync(_requestMemory, bytes, listener.Stopping);
    }

    private void ReleaseRequestMemory()
    {
        if (_requestMemory is { } account)
        {
            listener.RequestBudget.Release(account);
            _requestMemory = null;
        }
    }

    /// <summary>Waits until other clients have read enough of their replies for a large one to fit.</summary>
    /// <returns>The reply; or an error, with the writes discarded, if there was no room in time.</returns>
    /// <exception cref="OffloadRequiredException">There is no room, and the thread must not wait.</exception>
    private Reply AdmitReply(Transaction txn, in Reply reply)
    {
        var bytes = reply.CountTextBytes();
        var startedAt = listener.Loop.Timestamp;
        while (bytes > Limits.LargeBytes && !TryAdmitReply(bytes))
        {
            txn.RequireDedicatedThreadIfLarge(bytes);
            if (listener.Loop.ElapsedSince(startedAt) > ReplyWaitTimeout
                || listener.Stopping.WaitHandle.WaitOne(ReplyPollInterval))
            {
                txn.Begin(txn.NowMs);
                return Reply.Error(DescribeMissingMemory("replies", bytes));
            }

            foreach (var other in listener.Connections.Where(other => other != this && other.HasStoppedReading()))
            {
                other.Abort();
            }
        }

        return reply;
    }

    // The client's own output does not count, because the transport limits that.
    private bool TryAdmitReply(long bytes)
    {
        lock (listener.ReplyAdmissionGate)
        {
            var usedBytes = listener.Connections.Where(other => other != this).Sum(other => other.UnsentBytes);
            var fits = Replies.LargeReplyBytes <= MaxPipelinedReplyBytes
                && (usedBytes <= Limits.LargeBytes || usedBytes + bytes <= listener.RequestBudget.BudgetBytes);
            Volatile.Write(ref _admittedReplyBytes, fits ? bytes : 0);
            return fits;
        }
    }

    private void OnFlushing(long bytes)
    {
        Volatile.Write(ref _flushedBytes, _flushedBytes + bytes);
        if (bytes > Limits.LargeBytes || !Replies.HasPending)
        {
            Volatile.Write(ref _admittedReplyBytes, 0);
        }
    }

    // Thread-safe. The time counts from the first call that sees the current progress.
    private bool HasStoppedReading()
    {
        if (transport is not ISendProgress { SentBytes: var sentBytes }
            || Volatile.Read(ref _flushedBytes) - sentBytes <= Limits.LargeBytes)
        {
            return false;
        }

        if (_readProgress is not { } progress || sentBytes - progress.SentBytes >= LargeRequestBudget.MinProgressBytes)
        {
            _readProgress = new ReadProgress(sentBytes, listener.Loop.Timestamp);
            return false;
        }

        return listener.Loop.ElapsedSince(progress.SeenAt) > LargeRequestBudget.StallTimeout;
    }

    private string DescribeMissingMemory(string subject, long bytes) =>
        $"TRYAGAIN The command needs {bytes} bytes, but other large {subject} fill the limit of "
        + $"{listener.RequestBudget.BudgetBytes}. Nothing was written.";

    private sealed record ReadProgress(long SentBytes, long SeenAt);
}
