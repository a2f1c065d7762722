using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// A command that acts as a barrier in the client's pipeline: it starts after all earlier commands have replied, and
/// later commands wait until it completes. Scripts cannot contain it.
/// </summary>
internal sealed class AsyncCommand : Command, IExecutableCommand
{
    private readonly AsyncHandler _handler;

    /// <summary>Declares a command. See <see cref="Command"/> for the parameters.</summary>
    public AsyncCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, KeySpec keys, AsyncHandler handler)
        : base(name, arity, flags, categories, keys) => _handler = handler;

    /// <summary>Declares a command without keys that needs the barrier but completes synchronously.</summary>
    public AsyncCommand(string name, int arity, CommandFlags flags, AclCategories categories, ConnectionHandler handler)
        : this(name, arity, flags, categories, KeySpec.None, Sync(handler))
    {
    }

    /// <summary>Declares a container command. See <see cref="Command"/> for the parameters.</summary>
    public AsyncCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, Subcommand<AsyncHandler>[] subcommands)
        : base(name, arity, flags, categories, KeySpec.None, subcommands) =>
        _handler = (connection, request) => SelectHandler(request, Fallback)(connection, request);

    /// <inheritdoc cref="ConnectionCommand.Fallback"/>
    public AsyncHandler? Fallback { get; init; }

    /// <summary>Adapts a synchronous handler.</summary>
    public static AsyncHandler Sync(ConnectionHandler handler) =>
        (connection, request) => Task.FromResult(handler(connection, request));

    public ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        connection.ExecuteInOrderAsync(_handler, request);

    public Task<Reply> ExecuteAfterTransactionAsync(RedisConnection connection, Arguments request) =>
        _handler(connection, request);
}
