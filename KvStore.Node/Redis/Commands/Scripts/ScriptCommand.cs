using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// A command that runs or manages scripts. The leader treats a script as a write unless the command is read-only,
/// because what a script does is not known in advance. A follower runs a script for as long as it reads.
/// </summary>
internal sealed class ScriptCommand : DataCommand, IExecutableCommand, IKillsScripts
{
    private const int KeyCountIndex = 2;
    private const int FirstKeyIndex = KeyCountIndex + 1;

    /// <summary>Declares a command of the form <c>EVAL script numkeys [key ...] [arg ...]</c>.</summary>
    /// <param name="access">The access that the caller needs to the declared keys.</param>
    public ScriptCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, KeyAccess access, DataHandler handler)
        : base(name, arity, flags, categories, KeySpec.None.AndCounted(KeyCountIndex, access), handler)
    {
    }

    /// <summary>Declares a container command. See <see cref="Command"/> for the parameters.</summary>
    public ScriptCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, Subcommand<DataHandler>[] subcommands)
        : base(name, arity, flags, categories, KeySpec.None, subcommands)
    {
    }

    /// <summary>Parses the <c>numkeys</c> argument.</summary>
    /// <exception cref="CommandException">It is not an integer, or is out of range.</exception>
    public static int ParseKeyCount(Arguments request, string notAnIntegerError = CommandException.NotAnInteger)
    {
        var count = request.GetInteger(KeyCountIndex, notAnIntegerError);
        CommandException.ThrowIf(
            count > request.Count - FirstKeyIndex, "ERR Number of keys can't be greater than number of args");
        CommandException.ThrowIf(count < 0, "ERR Number of keys can't be negative");
        return (int)count;
    }

    public override ReadOnlyMemory<byte> GetFirstKey(Arguments request) => Keys.HasFinder
        && request.Count > FirstKeyIndex
        && Arguments.TryParseInteger(request[KeyCountIndex].Span, out var count)
        && count > 0
            ? request[FirstKeyIndex]
            : default;

    public override bool RunsOnFollower(Arguments request) =>
        FindSubcommand(request) is null or { IsReadOnly: true } or { RunsOnFollower: true };

    /// <inheritdoc />
    public bool IsKill(Arguments request) => request.Count == 2 && FindSubcommand(request) is { Name: "kill" };

    /// <inheritdoc />
    public Reply Kill(RedisConnection connection, Arguments request)
    {
        connection.Calls.FeedMonitors(request);
        return connection.Server.RunningScripts.Kill(isFunction: Name == "function", onlyReaders: connection.IsReader)
            ? Reply.Ok
            : ScriptCommands.NotBusy;
    }

    public ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        // This must not queue behind the script that it is meant to end.
        if (IsKill(request))
        {
            connection.Replies.Add(Kill(connection, request));
            return ValueTask.CompletedTask;
        }

        connection.Calls.FeedMonitors(request);
        if (connection.FindRemoteLeader() is not null || connection is { IsReader: false, Tracking.TracksReads: true })
        {
            // The script consults the connection's state while it runs, so later commands must not change that.
            return connection.ExecuteInOrderAsync(RunAloneAsync, request);
        }

        return MayWrite(connection, request) || connection.Replies.HasSubmitted
            ? connection.SubmitAsync(CreateSubmission(connection, request))
            : connection.Reads.ExecuteAsync(Handler, request);
    }

    private bool MayWrite(RedisConnection connection, Arguments request) =>
        IsWrite && !connection.IsReader && FindSubcommand(request) is not { IsReadOnly: true };

    private Task<Reply> RunAloneAsync(RedisConnection connection, Arguments request) =>
        connection.FindRemoteLeader() is { } leaderId && RunsOnFollower(request)
            ? connection.Reads.RunOnFollowerAsync(Handler, request, leaderId)
            : MayWrite(connection, request) ? CreateSubmission(connection, request).RunAsync()
            : connection.Reads.ReadAsync(Handler, request);

    private SubmittedCommand CreateSubmission(RedisConnection connection, Arguments request)
    {
        var copy = request.Copy();
        var isWrite = MayWrite(connection, copy);
        var bytes = copy.ByteCount + (isWrite ? 0 : ReplyQueue.EstimatedReadBytes);
        return new SubmittedCommand(connection, Name, isWrite, GetFirstKey(copy), Handler, copy, bytes);
    }
}
