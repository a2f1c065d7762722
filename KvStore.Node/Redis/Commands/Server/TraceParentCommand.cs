using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>
/// <c>TRACEPARENT context</c>: makes the connection's next command, or the transaction in which it is queued, a part of
/// the client's trace. The context has the form of the header in W3C Trace Context, section 3.2.
/// </summary>
internal sealed class TraceParentCommand() : DataCommand(
    "traceparent",
    arity: 2,
    NoScript | Loading | Stale | Fast | PrecedesCommand,
    AclCategories.Connection,
    KeySpec.None,
    Validate), IExecutableCommand
{
    private const string InvalidError = "ERR the context must be a W3C traceparent: 00-<trace ID>-<span ID>-<flags>";

    public static IEnumerable<DataCommand> All => [new TraceParentCommand()];

    public ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        connection.TraceParent = TraceParent.Find(request);
        connection.Replies.Add(connection.TraceParent is null ? Reply.Error(InvalidError) : Reply.Ok);
        return ValueTask.CompletedTask;
    }

    private static Reply Validate(Transaction txn, Arguments request) =>
        TraceParent.Find(request) is null ? Reply.Error(InvalidError) : Reply.Ok;
}
