using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// A command that needs the client's connection, and therefore executes its requests itself.
/// <see cref="CommandDispatcher"/> executes all others, whose handlers need only a transaction.
/// </summary>
internal interface IExecutableCommand
{
    /// <summary>Executes a request, or starts to, and adds its reply to the connection's reply queue.</summary>
    /// <param name="request">Valid only until the returned task completes.</param>
    /// <returns>A task that completes when the client's next command may start.</returns>
    /// <exception cref="CommandException">The command failed; the exception carries the error reply.</exception>
    ValueTask ExecuteAsync(RedisConnection connection, Arguments request);

    /// <summary>
    /// Executes a request that <c>MULTI</c> has queued but that is not a data command. This happens once,
    /// after the transaction has succeeded.
    /// </summary>
    /// <exception cref="CommandException">The command failed; the exception carries the error reply.</exception>
    Task<Reply> ExecuteAfterTransactionAsync(RedisConnection connection, Arguments request) =>
        throw new UnreachableException();
}
