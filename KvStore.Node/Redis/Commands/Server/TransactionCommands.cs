using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>
/// The commands between <c>MULTI</c> and <c>EXEC</c>, which become one entry of the log: all of them, or none.
/// </summary>
internal sealed class MultiState
{
    private const int CommandsMax = 10_000;
    private const int BytesMax = 8 << 20;
    private const int LongFrom = 1_000;

    private static readonly string TooMuch =
        $"ERR a transaction has at most {CommandsMax} commands and {BytesMax} bytes";

    private readonly List<(DataCommand Command, Arguments Request)> _commands = [];
    private int _sent;
    private int _sentBytes;

    public int Count => _commands.Count;

    /// <summary>Whether it is clear before that it takes long.</summary>
    public bool IsLong => Count > LongFrom;

    /// <summary>Whether one of them was refused, and so all are.</summary>
    public bool HasErrors => _sent > _commands.Count;

    public bool IsWrite => _commands.Exists(queued => queued.Command.IsWrite);

    /// <summary>What it counts for while it is open.</summary>
    public long Bytes => _commands.Sum(queued => queued.Command.BytesOf(queued.Request));

    /// <summary>A key that stands for all; empty when there is none.</summary>
    public ReadOnlyMemory<byte> Key =>
        _commands.Find(queued => queued.Command.LastKey != 0) is ({ } command, var request)
            ? request[command.FirstKey]
            : default;

    /// <inheritdoc cref="RedisConnection.Track"/>
    public void Track(RedisConnection connection) =>
        _commands.ForEach(queued => connection.Track(queued.Command, queued.Request));

    /// <summary>Adds a command. If it is refused, all are.</summary>
    /// <exception cref="CommandException">The client cannot have it, or not here.</exception>
    public Reply Enqueue(Arguments request, AclSession? client)
    {
        _sent++;
        _sentBytes += request.ByteCount;
        var command = Command.Of(request, client, "multi") as DataCommand
            ?? throw new CommandException("ERR Command not allowed inside a transaction");
        CommandException.ThrowIf(_commands.Count == CommandsMax || _sentBytes > BytesMax, TooMuch);
        _commands.Add((command, request.Copy()));
        return Reply.Status("QUEUED");
    }

    public Reply Run(Transaction keys)
    {
        var replies = Reply.Array(_commands.TakeWhile(_ => keys.WrittenBytes <= Transaction.MaxWrittenBytes)
            .Select(queued => Run(keys, queued.Command, queued.Request)));
        if (replies.Kind == ReplyKind.Error)
        {
            keys.Begin(keys.NowMs); // All of them, or none.
        }

        return replies with { Publications = [] }; // What they tell others, each says itself.
    }

    // What the client may do can have changed since it sent the command.
    private static Reply Run(Transaction keys, DataCommand command, Arguments request)
    {
        try
        {
            AclSession.Of(keys)?.Check(command, request, "multi");
            return command.RunAtOnce(keys, request);
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
    }
}

/// <summary>The commands that make and carry out a <see cref="MultiState"/>.</summary>
internal static class TransactionCommands
{
    private const int WatchedMax = 1_000;

    public static Command[] All { get; } =
    [
        new ConnectionCommand("multi", 1, "noscript loading stale fast", Begin) { IsNeverQueued = true },
        new ExecCommand { IsNeverQueued = true },
        new ConnectionCommand("discard", 1, "noscript loading stale fast", Discard) { IsNeverQueued = true },
        new AsyncCommand("watch", -2, "noscript loading stale fast", Watch, LastKey: -1) { IsNeverQueued = true },
        new ConnectionCommand(
            "unwatch", 1, "noscript loading stale fast", static (connection, _) => Unwatch(connection)),
    ];

    private static Reply Begin(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(connection.Multi is not null, "ERR MULTI calls can not be nested");
        connection.Multi = new MultiState();
        return Reply.Ok;
    }

    private static Reply Discard(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(connection.Multi is null, "ERR DISCARD without MULTI");
        connection.Multi = null;
        return Unwatch(connection);
    }

    private static Task<Reply> Watch(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(connection.Multi is not null, "ERR WATCH inside MULTI is not allowed");
        CommandException.ThrowIf(
            connection.Watched.Count + request.Count > WatchedMax, $"ERR at most {WatchedMax} keys can be watched");
        return connection.ReadConsistentAsync(
            (keys, _) =>
            {
                var watched =
                    request.Rest.Select(key => (key.ToArray(), VersionOf(keys, key.Span), keys.StartSequence)).ToList();
                connection.Watched.AddRange(keys.IsTooLarge ? [] : watched);
                return Reply.Ok;
            },
            request);
    }

    private static Reply Unwatch(RedisConnection connection)
    {
        connection.Watched = [];
        return Reply.Ok;
    }

    // A key may have come and gone meanwhile; then it has no version before and after.
    private static bool HasChanged(Transaction keys, byte[] key, LogPosition? version, long since) =>
        VersionOf(keys, key) != version || (version is null && keys.HasChanged(key, since));

    // Null for a key without a value.
    private static LogPosition? VersionOf(Transaction keys, ReadOnlySpan<byte> key) =>
        keys.Read(key) is { Value: not null, Position: var at } ? at : null;

    private sealed record ExecCommand() : Command("exec", 1, "noscript loading stale")
    {
        public override async ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            var multi = connection.Multi ?? throw new CommandException("ERR EXEC without MULTI");
            var watched = connection.Watched;
            connection.Multi = null;
            connection.Watched = [];
            CommandException.ThrowIf(multi.HasErrors, "EXECABORT Transaction discarded because of previous errors.");
            multi.Track(connection);
            if (multi.Bytes > RedisConnection.KeysInTurnMax * ReplyQueue.ReadBytes)
            {
                await Task.Yield();
            }

            await connection.Replies.AddAsync(
                new SubmittedCommand(connection, Name, multi.IsWrite, multi.Key, Run, request: default)
                {
                    Bytes = multi.Bytes,
                    IsLong = multi.IsLong
                });

            Reply Run(Transaction keys, Arguments _) =>
                watched.Exists(key => HasChanged(keys, key.Key, key.Version, key.Since))
                    ? Reply.NullArray
                    : multi.Run(keys);
        }
    }
}
