using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Sends one client's replies, pub/sub messages and invalidations. Only the client's request loop and the handlers
/// that it runs may use it, unless a member says otherwise.
/// </summary>
internal sealed class ClientOutput(RedisConnection connection)
{
    private const int SendThresholdBytes = 64 << 10;

    private static readonly TimeSpan CloseCheckInterval = TimeSpan.FromMilliseconds(100);

    private readonly ReplyQueue _replies = connection.Replies;
    private readonly ServerStatistics _statistics = connection.Server.Statistics;
    private readonly Lock _writingGate = new();
    private MemoryCharge _writing = new(connection.Account, MemoryUse.Writing);
    private Task _reading = Task.CompletedTask; // Completes when the client has read enough of its output.
    private TaskCompletionSource? _sent; // Completes with the next send, for WaitForRoomAsync.

    /// <summary>
    /// Whether the client's next request must wait, because it has too much unread output. The end of that wakes the
    /// connection.
    /// </summary>
    public bool IsBackedUp => !_reading.IsCompleted;

    /// <summary>A task that completes when the output is no longer <see cref="IsBackedUp"/>.</summary>
    public Task Reading => _reading;

    /// <summary>Whether so much has been written that it must be sent before the next request executes.</summary>
    public bool IsLarge => _replies.Output.UnflushedBytes > SendThresholdBytes || _writing.Bytes != 0;

    private bool CanWait => connection is { IsCloseRequested: false, IsAbandoned: false, IsDisposed: false }
        && connection.Relay?.Delivery.IsAbandoned != true
        && connection.Server.Status.IsWritableLeader;

    /// <summary>
    /// Keeps the room of a reply that is about to be written, until the transport has charged for it. Thread-safe.
    /// </summary>
    public void OnWriting(long replyBytes)
    {
        if (replyBytes > SendThresholdBytes)
        {
            lock (_writingGate)
            {
                _writing.Set(_writing.Bytes + replyBytes);
            }
        }
    }

    /// <summary>
    /// Returns whether a pipelined command must not run yet, because earlier replies take too much memory. Nobody knows
    /// the size of a reply when its request is read, so the replication loop has to ask. Thread-safe.
    /// </summary>
    /// <param name="queuePosition">How many replies precede that of the command.</param>
    public bool MustHoldBack(long queuePosition) =>
        (IsBackedUp || (_replies.HasLargeReplies && _replies.DequeuedTotal < queuePosition))
        && CanWait;

    /// <summary>Waits while <see cref="MustHoldBack"/>. Any thread may call it, for one command at a time.</summary>
    public async Task WaitForRoomAsync(long queuePosition)
    {
        connection.ReadAhead(isEnabled: true); // A client may send its whole pipeline before it reads.
        while (true)
        {
            var sent = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Interlocked.Exchange(ref _sent, sent);

            // A CLIENT PAUSE may have begun since the request was read.
            if (!MustHoldBack(queuePosition) && !(connection.Server.Pause.IsActive && CanWait))
            {
                break;
            }

            await (IsBackedUp ? _reading : sent.Task)
                .WaitAsync(CloseCheckInterval, connection.Server.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        _sent = null;
        connection.Aborts.OnWaitEnded();
        connection.ReadAhead(isEnabled: false);
    }

    /// <summary>Writes the buffered pub/sub messages. Call only between two replies.</summary>
    public void WriteMessages()
    {
        // A killed client may have lost the permission to receive them.
        if (!connection.IsKilled)
        {
            connection.Subscriber?.WriteTo(_replies.Output, _replies.IsResp3);
        }
    }

    /// <summary>Writes the invalidations for the client's own write. Call right after writing its reply.</summary>
    /// <remarks>
    /// A client serves its next read from its cache unless they have arrived with the reply. They can overtake the
    /// queued replies, because the later commands have seen the write.
    /// </remarks>
    public void WriteOwnInvalidations()
    {
        if (!connection.Invalidations.HasOwn)
        {
            return;
        }

        foreach (var keys in connection.Invalidations.DrainOwn())
        {
            if (_replies.IsResp3)
            {
                Reply.Push("invalidate", keys).WriteTo(_replies.Output, isResp3: true);
            }
        }
    }

    /// <summary>Sends the ready replies, messages and invalidations, in one packet where possible.</summary>
    public async ValueTask SendReadyAsync()
    {
        await WriteReadyRepliesAsync();

        // The client may have the start of a recovered reply, which no push may precede.
        if (connection.Relay is null or { IsRestoring: false, IsRecovering: false })
        {
            connection.Routing?.UnsubscribeMoved();
            WriteMessages();
            WriteInvalidations();
        }

        await SendAsync();
    }

    /// <summary>Applies backpressure: returns when the reply queue is empty, or else no longer full.</summary>
    public async ValueTask DrainAsync(bool drainAll)
    {
        while (drainAll ? _replies.HasPending : _replies.IsFull)
        {
            if (!_replies.HasReady)
            {
                await SendAsync();
                await _replies.OldestCompletion;
                if (LoopThread.IsCurrent)
                {
                    await Task.Yield();
                }
            }

            await WriteReadyRepliesAsync();
        }
    }

    public ValueTask SendIfLargeAsync() => IsLarge ? SendAsync() : ValueTask.CompletedTask;

    /// <summary>Sends what has been written, with a checkpoint for a proxy. Call only between two replies.</summary>
    public ValueTask SendAsync()
    {
        connection.Relay?.WriteCheckpoint(_replies.DequeuedTotal);
        return SendWrittenAsync();
    }

    /// <summary>Sends what has been written, or queues it if the client is not ready for it.</summary>
    public async ValueTask SendWrittenAsync()
    {
        if (connection.UnsharedScripts is { } scripts)
        {
            await scripts.Sharing;
        }

        var bytes = _replies.Output.UnflushedBytes;
        if (bytes == 0)
        {
            OnWritten(); // CLIENT REPLY may have suppressed the reply.
            _sent?.TrySetResult();
            return;
        }

        _statistics.Add(Counter.BytesOut, bytes);
        _statistics.Add(Counter.Writes);
        var sending = _replies.Output.FlushAsync();
        OnWritten();
        if ((await sending).IsCompleted)
        {
            throw new IOException("The client has disconnected.");
        }

        if (!IsBackedUp && connection.Account.WaitForOutputAsync() is { IsCompleted: false } reading)
        {
            _reading = connection.Account.WaitForClientAsync(reading);
            _reading.GetAwaiter().UnsafeOnCompleted(connection.Wake);
        }

        _sent?.TrySetResult();
    }

    private void OnWritten()
    {
        if (_writing.Bytes != 0)
        {
            lock (_writingGate)
            {
                _writing.Set(0);
            }
        }
    }

    private async ValueTask WriteReadyRepliesAsync()
    {
        while (_replies.HasReady)
        {
            await _replies.WriteOldestAsync();
            WriteOwnInvalidations();
            await SendIfLargeAsync();

            // All clients depend on the replication loop, so its thread writes at most one short reply.
            if (LoopThread.IsCurrent
                && (_replies.HasReady || connection.Subscriber is not null || connection.Invalidations.HasPending))
            {
                await SendAsync();
                await Task.Yield();
            }
        }

        connection.Calls.ReportBatch();
    }

    // Invalidations go through the reply queue, so that they follow every reply that may contain a value from before
    // the change.
    private void WriteInvalidations()
    {
        if (!connection.Invalidations.HasPending || connection.IsKilled)
        {
            return;
        }

        foreach (var keys in connection.Invalidations.Drain())
        {
            if (_replies.IsResp3 && connection.Tracking is { IsRedirectBroken: true, Redirect: { } redirect })
            {
                _replies.Add(Reply.Push("tracking-redir-broken", redirect.ClientId));
                return;
            }

            if (_replies.IsResp3)
            {
                _replies.Add(Reply.Push("invalidate", keys));
            }
            else if (connection.IsInSubscribedMode)
            {
                _replies.Add(Reply.Push("message", "__redis__:invalidate", keys));
            }
        }
    }
}
