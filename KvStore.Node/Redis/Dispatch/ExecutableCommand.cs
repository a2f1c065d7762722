using System.Diagnostics.CodeAnalysis;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// A command that a connection can execute. Every command in the <see cref="CommandTable"/> derives from this class,
/// through <see cref="DataCommand"/>, <see cref="ConnectionCommand"/> or <see cref="AsyncCommand"/>.
/// </summary>
internal abstract class ExecutableCommand : Command
{
    private ConnectionCommand? _helpCommand;

    /// <inheritdoc />
    protected ExecutableCommand(
        string name,
        int arity,
        CommandFlags flags,
        AclCategories categories,
        KeySpec keys,
        IReadOnlyList<Subcommand>? subcommands = null)
        : base(name, arity, flags, categories, keys, subcommands)
    {
    }

    /// <inheritdoc />
    protected ExecutableCommand(Command container)
        : base(container)
    {
    }

    /// <summary>Finds the command that executes a request, and checks the number of arguments.</summary>
    /// <param name="error">The error if the command is unknown, or the number of arguments is wrong.</param>
    public static bool TryResolve(
        CommandTable commands,
        Arguments request,
        [NotNullWhen(true)] out ExecutableCommand? command,
        [NotNullWhen(false)] out string? error)
    {
        command = (ExecutableCommand?)commands.Find(request[0].Span);
        if (command is null)
        {
            error = CommandTable.DescribeUnknown(request);
            return false;
        }

        if (request.Count == 2 && command.Subcommands.Count > 0 && request.Is(1, "HELP"u8) && command.Help is { } help)
        {
            // HELP bypasses its container, whose arity, key positions and handler all assume a real subcommand.
            command = command._helpCommand ??= new ConnectionCommand(command, help);
        }

        error = command.AcceptsArgumentCount(request.Count) ? null : CommandException.DescribeWrongArity(request);
        return error is null;
    }

    /// <summary>Executes a request, or starts to, and adds its reply to the connection's reply queue.</summary>
    /// <param name="request">Valid only until the returned task completes.</param>
    /// <returns>A task that completes when the client's next command may start.</returns>
    /// <exception cref="CommandException">The command failed; the exception carries the error reply.</exception>
    public abstract ValueTask ExecuteAsync(RedisConnection connection, Arguments request);

    /// <summary>
    /// Executes a request that <c>MULTI</c> has queued but that is not a <see cref="DataCommand"/>. This happens once,
    /// after the transaction has succeeded.
    /// </summary>
    /// <exception cref="CommandException">The command failed; the exception carries the error reply.</exception>
    public virtual Task<Reply> ExecuteAfterTransactionAsync(RedisConnection connection, Arguments request) =>
        throw new UnreachableException();
}
