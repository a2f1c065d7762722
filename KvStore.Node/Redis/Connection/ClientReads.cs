using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Serves one client's reads of the visible state. They are local on a follower, and linearizable on the leader.
/// </summary>
internal sealed class ClientReads(RedisConnection connection)
{
    private readonly RedisServer _server = connection.Server;

    /// <inheritdoc cref="IRedisCaller.ReadOnlyError"/>
    public string? ReadOnlyError { get; private set; }

    /// <summary>Tries to execute a read on the current thread, and adds its reply to the reply queue.</summary>
    /// <param name="isSingleKey">Whether the request names at most one key.</param>
    /// <returns>
    /// False if the read exceeds its step budget, needs the disk on a thread that must not block, or conflicts with a
    /// concurrent write.
    /// </returns>
    public bool TryReadInline(DataHandler handler, Arguments request, bool isSingleKey)
    {
        // After one disk read, a pipeline continues on the thread pool. A permit lets its later reads use the disk
        // right there, without a thread switch and a separate packet for each.
        using var diskPermit = _server.Reads.TryAcquireDiskReadPermit();
        var txn = _server.InlineReads.Get(isSingleKey);
        txn.Budget.IsCacheOnly = !diskPermit.IsAcquired;
        var ticket = _server.Reads.BeginRead();
        Reply reply;
        try
        {
            txn.Begin(ticket.NowMs);
            reply = connection.RunHandler(handler, txn, request, connection.Database);
            if (!txn.Validate(txn.NowMs))
            {
                return false;
            }
        }
        catch (OffloadRequiredException)
        {
            return false;
        }
        finally
        {
            txn.CloseTrees();
        }

        connection.Calls.RecordLookups(txn.Lookups);
        if (txn.HasRead && Confirm(ticket, txn.ReadPosition) is { } confirmation)
        {
            var detached = reply.DetachFrom(request.Raw.Span);
            connection.Replies.Add(new UnconfirmedRead(this, detached, confirmation, ticket.LeaderTerm));
        }
        else
        {
            connection.Replies.Add(reply);
        }

        return true;
    }

    /// <summary>Serves a read on whichever thread it needs. It sees all keys as of one point in time.</summary>
    /// <param name="tryInline">False if an attempt on the current thread has already failed.</param>
    /// <param name="database">The database of a command that was submitted earlier; null for the selected one.</param>
    /// <param name="allowsStale">Whether the read is local even on the leader, and so works without a quorum.</param>
    public async Task<Reply> ReadConsistentAsync(
        DataHandler handler, Arguments request, bool tryInline = true, int? database = null, bool allowsStale = false)
    {
        database ??= connection.Database;
        var ticket = _server.Reads.BeginRead();
        LogPosition? position = null;
        Reply reply;
        try
        {
            reply = (await _server.Reads.ReadAsync(Read, tryInline: tryInline)).Result;
        }
        catch (OffloadRequiredException)
        {
            return Reply.Error("TRYAGAIN The keys are being modified faster than the command can read them.");
        }

        var confirmation = allowsStale || position is null ? null : Confirm(ticket, position.Value);
        return confirmation is null ? reply : await new UnconfirmedRead(this, reply, confirmation).GetReplyAsync();

        Reply Read(Transaction txn)
        {
            var result = connection.RunHandler(handler, txn, request, database.Value);
            _server.Statistics.RecordLookups(txn.Lookups);
            position = txn.HasRead ? txn.ReadPosition : null;
            return result;
        }
    }

    /// <summary>
    /// Runs a handler with scripts as a read of this follower's state. It fails if a script calls a write command.
    /// No other command of the client may be in flight.
    /// </summary>
    public async Task<Reply> RunOnFollowerAsync(DataHandler handler, Arguments request, string leaderId)
    {
        ReadOnlyError = _server.FormatReadOnlyError(leaderId);
        try
        {
            return await ReadConsistentAsync(handler, request);
        }
        finally
        {
            ReadOnlyError = null;
        }
    }

    /// <summary>Returns the error for a read that could not be confirmed.</summary>
    /// <exception cref="LeadershipLostException">The client's proxy can repeat the read on the next leader.</exception>
    public Reply RefuseRead(ReadOutcome outcome)
    {
        if (connection.RequiresLeader && (outcome == ReadOutcome.NotLeader || !_server.Status.IsWritableLeader))
        {
            throw new LeadershipLostException();
        }

        return Reply.Error(outcome == ReadOutcome.NotLeader
            ? "TRYAGAIN This node is no longer the leader, and cannot confirm the read. Send it to the new leader."
            : "TRYAGAIN Too few followers respond to this leader to confirm the read, so another node may have been "
                + "elected. Try again, or read a possibly stale value from a follower.");
    }

    // Returns null if the reply can be sent at once.
    private Task<ReadOutcome>? Confirm(in ReadTicket ticket, LogPosition position)
    {
        if (!ticket.IsLeader && (connection.KnowsNodeIsLeader || connection.RequiresLeader))
        {
            // The client would take a local read for a linearizable one. Reconnecting makes it look for the leader.
            connection.RequestClose();
            return Task.FromResult(ReadOutcome.NotLeader);
        }

        return ticket.IsConfirmed(position) ? null : ticket.ConfirmAsync(position);
    }
}
