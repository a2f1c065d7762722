using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands of Redis transactions. <see cref="MultiTransaction"/> executes their contents.</summary>
internal static class TransactionCommands
{
    private const CommandFlags Common = NoScript | Loading | Stale;

    public static Command[] All { get; } =
    [
        new ConnectionCommand("multi", arity: 1, Common | Fast | NeverQueued, AclCategories.Transaction, Multi),
        new ExecCommand("exec", arity: 1, Common | NeverQueued, AclCategories.Transaction),
        new ConnectionCommand("discard", arity: 1, Common | Fast | NeverQueued, AclCategories.Transaction, Discard),
        new WatchCommand("watch", arity: -2, Common | Fast | NeverQueued, AclCategories.Transaction),
        new ConnectionCommand("unwatch", arity: 1, Common | Fast, AclCategories.Transaction, Unwatch),
    ];

    private static Reply Multi(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(connection.Multi is not null, "ERR MULTI calls can not be nested");
        connection.Multi = new MultiState();
        return Reply.Ok;
    }

    private static Reply Discard(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(connection.Multi is null, "ERR DISCARD without MULTI");
        connection.Multi = null;
        return Unwatch(connection, request);
    }

    private static Reply Unwatch(RedisConnection connection, Arguments request)
    {
        connection.WatchedKeys = null;
        return Reply.Ok;
    }

    // The reply reveals nothing about the keys, and EXEC fails if the captured writes are lost.
    private sealed class WatchCommand(string name, int arity, CommandFlags flags, AclCategories categories)
        : Command(name, arity, flags, categories, KeySpec.Range(1, -1, KeyAccess.None)), IExecutableCommand
    {
        public ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            CommandException.ThrowIf(connection.Multi is not null, "ERR WATCH inside MULTI is not allowed");
            var keys = request.Rest.Select(key => new WatchedKey(new(connection.Database, key.ToArray()))).ToList();
            if (!connection.Replies.HasSubmitted || keys.Count > RedisConnection.MaxKeysPerYield)
            {
                return connection.ExecuteInOrderAsync(WatchAloneAsync, request);
            }

            // The keys are captured right after the client's earlier writes, without waiting for those to commit.
            // If the command is refused, they stay uncaptured, and the next EXEC aborts.
            AddKeys();
            var copy = request.Copy();
            return connection.SubmitAsync(new SubmittedCommand(
                connection, Name, isWrite: false, key: default, Capture, copy, copy.ByteCount, runsInOrder: true)
            {
                IsRepeatable = true,
            });

            async Task<Reply> WatchAloneAsync(RedisConnection connection, Arguments request)
            {
                var reply = await connection.Reads.ReadAsync(Capture, request, allowsStale: true);
                if (reply.Kind != ReplyKind.Error)
                {
                    AddKeys();
                }

                return reply;
            }

            void AddKeys() => keys.ForEach((connection.WatchedKeys ??= new WatchedKeySet()).Add);

            Reply Capture(Transaction txn, Arguments request)
            {
                keys.ForEach(key => key.Capture(txn));
                return Reply.Ok;
            }
        }
    }

    // EXEC is pipelined like a data command, but takes its work from the connection rather than from its arguments.
    private sealed class ExecCommand(string name, int arity, CommandFlags flags, AclCategories categories)
        : Command(name, arity, flags, categories, KeySpec.None), IExecutableCommand
    {
        public async ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            var queued = connection.Multi ?? throw new CommandException("ERR EXEC without MULTI");
            var watchedKeys = connection.WatchedKeys;
            connection.Multi = null;
            connection.WatchedKeys = null;
            if (queued.HasErrors)
            {
                const string Aborted = "EXECABORT Transaction discarded because of";
                throw new CommandException(
                    queued.Error is { } error ? $"{Aborted}: {error}" : $"{Aborted} previous errors.");
            }

            CommandException.ThrowIf(queued.Slot == RequestSlots.Several, RequestSlots.CrossSlotError);
            connection.Calls.FeedMonitors(request);
            connection.Memory.OnExecuting();
            if (queued.IsExpensive)
            {
                await Task.Yield();
            }

            var multi = new MultiTransaction(queued);
            connection.TraceParent = multi.FindTraceParent() ?? connection.TraceParent;
            multi.TrackKeys(connection);
            var bytes = multi.EstimateBytes();
            if (bytes > RedisConnection.MaxKeysPerYield * ReplyQueue.EstimatedReadBytes)
            {
                await Task.Yield();
            }

            var finalDatabase = connection.Database;

            // A reader could queue no write but a script, which is stopped at its first write.
            var isWrite = multi.IsWrite && !connection.IsReader;

            // Scripts consult the connection's state on a follower and for tracking, and other commands change it.
            var hasState = connection.FindRemoteLeader() is not null || connection.Tracking is not null;

            // The session is charged for the watched keys only until the client's next request is read.
            var watchesMany = watchedKeys?.Count > RedisConnection.MaxKeysPerYield;

            // A WATCH among the commands in flight has yet to capture its keys.
            var followsWatch = watchedKeys is not null && connection.Replies.HasSubmitted;
            if (multi.HasConnectionCommands
                || multi.MayLeaveDatabase(connection.Database)
                || (hasState && multi.HasScripts)
                || watchesMany
                || (queued.IsExpensive && (!isWrite || followsWatch)))
            {
                await connection.ExecuteInOrderAsync(RunAloneAsync, request);
            }
            else if (isWrite || connection.Replies.HasSubmitted)
            {
                await connection.SubmitAsync(CreateSubmission());
            }
            else
            {
                await connection.Reads.ExecuteAsync(Execute, request);
            }

            SubmittedCommand CreateSubmission() => new(
                connection,
                multi.GetOperationName(),
                isWrite,
                multi.GetFirstKey(),
                Execute,
                request: default,
                bytes,
                queued.IsExpensive,
                runsInOrder: followsWatch)
            {
                RequestMemoryBytes = queued.HeldBytes,
            };

            async Task<Reply> RunAloneAsync(RedisConnection connection, Arguments request)
            {
                var firstMode = queued.IsExpensive ? ExecutionMode.PinnedDedicated : ExecutionMode.Inline;
                var reply = connection.FindRemoteLeader() is { } leaderId && multi.RunsOnFollower
                    ? await connection.Reads.RunOnFollowerAsync(Execute, request, leaderId)
                    : isWrite ? await CreateSubmission().RunAsync()
                    : await connection.Reads.ReadAsync(Execute, request, firstMode);
                if (reply.Kind != ReplyKind.Error)
                {
                    connection.Database = finalDatabase;
                }

                return await multi.ExecuteConnectionCommandsAsync(connection, reply);
            }

            Reply Execute(Transaction txn, Arguments _)
            {
                var reply = watchedKeys?.HasChanged(txn) == true ? Reply.NullArray : multi.Execute(txn);
                finalDatabase = txn.Database;
                return reply;
            }
        }
    }
}
