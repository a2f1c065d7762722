using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis;

/// <summary>
/// Sends one client's replies, pub/sub messages and invalidations, and knows how much of them the client has yet to
/// read. Unless documented otherwise, only the client's request loop and the handlers that it runs may use it.
/// </summary>
internal sealed class ClientOutput(RedisConnection connection, ConnectionContext transport)
{
    /// <summary>How long a client can leave its output unread before it is disconnected.</summary>
    public static readonly TimeSpan SendTimeout = TimeSpan.FromMinutes(1);

    private const int SendThresholdBytes = 64 << 10;

    private readonly ReplyQueue _replies = connection.Replies;
    private readonly ServerStatistics _statistics = connection.Server.Statistics;
    private long _submittedBytes; // All that has been handed to the transport.
    private ReadProgress? _readProgress;

    /// <summary>Whether so much has been written that it must be sent before the next request executes.</summary>
    public bool IsLarge => _replies.Output.UnflushedBytes > SendThresholdBytes;

    /// <summary>The size of a large reply that has been admitted, and is not in the output yet. Thread-safe.</summary>
    public long AdmittedReplyBytes
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>The size of the replies that the node holds for this client. Thread-safe.</summary>
    /// <remarks>It is zero with the runtime's sockets, which do not report what they have sent.</remarks>
    public long UnsentBytes => transport is ISendProgress progress
        ? Volatile.Read(ref _submittedBytes) - progress.SentBytes + UnwrittenBytes
        : 0;

    private long UnwrittenBytes => Math.Max(AdmittedReplyBytes, _replies.LargeReplyBytes);

    /// <summary>Writes the buffered pub/sub messages. Call only between two replies.</summary>
    public void WriteMessages() => connection.Subscriber?.WriteTo(_replies.Output, _replies.IsResp3);

    /// <summary>Sends the ready replies, messages and invalidations, in one packet where possible.</summary>
    public async ValueTask SendReadyAsync()
    {
        await WriteReadyRepliesAsync();
        if (connection.Relay?.IsRestoring != true)
        {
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

    /// <summary>Sends what has been written. Waits only while the transport has too much unsent output.</summary>
    public async ValueTask SendWrittenAsync()
    {
        var bytes = _replies.Output.UnflushedBytes;
        if (bytes == 0)
        {
            return;
        }

        _statistics.Add(Counter.BytesOut, bytes);
        Volatile.Write(ref _submittedBytes, _submittedBytes + bytes);
        if (bytes > Limits.LargeBytes || !_replies.HasPending)
        {
            AdmittedReplyBytes = 0;
        }

        var sending = _replies.Output.FlushAsync();
        var result = sending.IsCompletedSuccessfully ? sending.Result : await sending.AsTask().WaitAsync(SendTimeout);
        if (result.IsCompleted)
        {
            throw new IOException("The client has disconnected.");
        }
    }

    /// <summary>
    /// Returns whether the client has left a large amount of output unread for too long. The time counts from the first
    /// call that sees the current progress. Thread-safe.
    /// </summary>
    public bool HasStoppedReading()
    {
        if (transport is not ISendProgress { SentBytes: var sentBytes }
            || Volatile.Read(ref _submittedBytes) - sentBytes <= Limits.LargeBytes)
        {
            return false;
        }

        if (_readProgress is not { } progress || sentBytes - progress.SentBytes >= LargeRequestBudget.MinProgressBytes)
        {
            _readProgress = new ReadProgress(sentBytes, connection.Server.Time.GetTimestamp());
            return false;
        }

        return connection.Server.Time.GetElapsedTime(progress.SeenAt) > LargeRequestBudget.StallTimeout;
    }

    private async ValueTask WriteReadyRepliesAsync()
    {
        while (_replies.HasReady)
        {
            await _replies.WriteOldestAsync();
            await SendIfLargeAsync();

            // All clients depend on the replication loop, so its thread writes at most one short reply.
            if (LoopThread.IsCurrent
                && (_replies.HasReady || connection.Subscriber is not null || connection.Invalidations.HasPending))
            {
                await SendAsync();
                await Task.Yield();
            }
        }
    }

    // Invalidations go through the reply queue, so that they follow every reply that may contain a value from before
    // the change.
    private void WriteInvalidations()
    {
        if (!connection.Invalidations.HasPending)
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

    private sealed record ReadProgress(long SentBytes, long SeenAt);
}
