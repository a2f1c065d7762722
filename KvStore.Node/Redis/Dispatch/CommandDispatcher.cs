using System.Diagnostics.CodeAnalysis;
using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Finds the command of a request, and executes it on a connection as the type of command requires.</summary>
internal static class CommandDispatcher
{
    private static readonly ConcurrentDictionary<Command, ConnectionCommand> HelpCommands = []; // By container.

    /// <summary>Finds the command that executes a request, and checks the number of arguments.</summary>
    /// <param name="error">The error if the command is unknown, or the number of arguments is wrong.</param>
    public static bool TryResolve(
        CommandTable commands,
        Arguments request,
        [NotNullWhen(true)] out Command? command,
        [NotNullWhen(false)] out string? error)
    {
        command = commands.Find(request[0].Span);
        if (command is null)
        {
            error = CommandTable.DescribeUnknown(request);
            return false;
        }

        if (request.Count == 2 && command.Subcommands.Count > 0 && request.Is(1, "HELP"u8) && command.Help is { } help)
        {
            // HELP bypasses its container, whose arity, key positions and handler all assume a real subcommand.
            command = HelpCommands.GetOrAdd(command, static (container, help) => new(container, help), help);
        }

        error = command.AcceptsArgumentCount(request.Count) ? null : CommandException.DescribeWrongArity(request);
        return error is null;
    }

    /// <inheritdoc cref="IExecutableCommand.ExecuteAsync"/>
    public static ValueTask ExecuteAsync(Command command, RedisConnection connection, Arguments request) =>
        command switch
        {
            IExecutableCommand when connection.Relay is { Reader: not null, IsRestoring: false }
                && BroadcastExecution.AppliesTo(command, request) =>
                BroadcastExecution.ExecuteAsync(command, connection, request),
            IExecutableCommand executable => executable.ExecuteAsync(connection, request),
            BlockingCommand blocking when blocking.ParseWait(request) is { } wait =>
                BlockingExecution.ExecuteAsync(blocking, connection, request.Copy(), wait),
            KeyspaceCommand report when report.Has(CommandFlags.Stale) => ReportAsync(report, connection, request),
            _ when command.Has(CommandFlags.SelectsDatabase) => SelectDatabase(connection, request),
            _ => SubmitOrReadAsync((DataCommand)command, connection, request),
        };

    /// <summary>
    /// Submits a write to the replication loop. A read behind one of the client's in-flight writes is submitted too, so
    /// that it sees the write without stalling the pipeline. Any other read is served from the node's visible state.
    /// </summary>
    public static ValueTask SubmitOrReadAsync(DataCommand command, RedisConnection connection, Arguments request)
    {
        connection.TrackKeys(command, request);
        var readsStore = command.Keys.HasFixedKeys || command.Keys.HasFinder || command is KeyspaceCommand;
        if (!command.IsWrite && !(readsStore && connection.Replies.HasSubmitted))
        {
            return connection.Reads.ExecuteAsync(command.Handler, request);
        }

        // A read of the keyspace that ran ahead would conflict with every new key.
        var copy = request.Copy();
        return connection.SubmitAsync(new SubmittedCommand(
            connection,
            command.Name,
            command.IsWrite,
            command.GetFirstKey(copy),
            command.Handler,
            copy,
            command.EstimateBytes(copy),
            runsInOrder: command is KeyspaceCommand));
    }

    /// <summary>Estimates the memory that a request and its reply occupy while the request is in flight.</summary>
    public static long EstimateBytes(this DataCommand command, Arguments request) =>
        request.ByteCount + (command.IsWrite ? 0 : (request.Count - 1L) * ReplyQueue.EstimatedReadBytes);

    // INFO describes this node after the client's earlier commands, and works without a quorum.
    private static ValueTask ReportAsync(DataCommand command, RedisConnection connection, Arguments request) =>
        connection.ExecuteInOrderAsync(
            (_, _) => connection.Reads.ReadAsync(command.Handler, request, allowsStale: true), request);

    // On its own, SELECT changes the connection at once. The commands in flight have already taken their database.
    private static ValueTask SelectDatabase(RedisConnection connection, Arguments request)
    {
        connection.Database = DatabaseCommands.ToDatabase(request.GetInteger(1));
        connection.Replies.Add(Reply.Ok);
        return ValueTask.CompletedTask;
    }
}
