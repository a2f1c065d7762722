using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Handles a command that acts on the connection or the node.</summary>
internal delegate Reply ConnectionHandler(RedisConnection connection, Arguments request);

/// <summary>
/// A command that takes no keys and executes immediately on the connection's thread, even while earlier writes are
/// still in flight. Scripts cannot contain it.
/// </summary>
internal sealed class ConnectionCommand : Command, IExecutableCommand
{
    private readonly ConnectionHandler _handler;

    /// <summary>Declares a command. See <see cref="Command"/> for the parameters.</summary>
    public ConnectionCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, ConnectionHandler handler)
        : base(name, arity, flags, categories, KeySpec.None) => _handler = handler;

    /// <summary>Declares a container command. See <see cref="Command"/> for the parameters.</summary>
    public ConnectionCommand(
        string name,
        int arity,
        CommandFlags flags,
        AclCategories categories,
        Subcommand<ConnectionHandler>[] subcommands)
        : base(name, arity, flags, categories, KeySpec.None, subcommands) =>
        _handler = (connection, request) => SelectHandler(request, Fallback)(connection, request);

    /// <summary>Creates the <c>HELP</c> subcommand of a container.</summary>
    public ConnectionCommand(Command container, Reply help)
        : base(container) => _handler = (_, _) => help;

    /// <summary>The handler of a container for requests that match no implemented subcommand.</summary>
    public ConnectionHandler? Fallback { get; init; }

    /// <summary>Executes a request, and leaves it to the caller to send the reply.</summary>
    public Reply Execute(RedisConnection connection, Arguments request) => _handler(connection, request);

    public ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        connection.Replies.Add(_handler(connection, request));
        return ValueTask.CompletedTask;
    }

    public Task<Reply> ExecuteAfterTransactionAsync(RedisConnection connection, Arguments request) =>
        Task.FromResult(_handler(connection, request));
}
