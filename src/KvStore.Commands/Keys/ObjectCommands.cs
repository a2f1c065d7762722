using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The <c>OBJECT</c> command, for tools that inspect values. Redis's in-memory encodings do not exist here, so it
/// reports the encoding that Redis would choose for a new value under its default configuration.
/// </summary>
internal static class ObjectCommands
{
    public static DataCommand[] All { get; } =
    [
        new("object", arity: 3, ReadOnly, AclCategories.Keyspace, KeySpec.One(KeyAccess.None, index: 2),
        [
            new("encoding", arity: 3, AclCategories.Read, "ENCODING <key>", ObjectEncoding),
            new("freq", arity: 3, AclCategories.Read, "FREQ <key>", ObjectFrequency),
            new("idletime", arity: 3, AclCategories.Read, "IDLETIME <key>", ObjectIdleTime),
            new("refcount", arity: 3, AclCategories.Read, "REFCOUNT <key>", ObjectReferenceCount),
        ]),
    ];

    /// <summary><c>OBJECT ENCODING key</c></summary>
    private static Reply ObjectEncoding(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span) is { Value: not null } row ? row.Kind.GetEncoding(txn, request[2], row) : Reply.Null;

    /// <summary><c>OBJECT FREQ key</c>. Unlike Redis's counter, the result is not logarithmic.</summary>
    private static Reply ObjectFrequency(Transaction txn, Arguments request)
    {
        if (txn.Read(request[2].Span).Value is null)
        {
            return Reply.Null;
        }

        if (!txn.GetEvictionGroup().Policy.IsLfu)
        {
            return Reply.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked.");
        }

        return txn.GetFrequency(request[2].Span) is { } frequency
            ? frequency
            : Reply.Error("ERR Only the leader counts how often keys are used. Ask the primary endpoint.");
    }

    /// <summary><c>OBJECT IDLETIME key</c>. The result is a lower bound; see <see cref="IdleTimes"/>.</summary>
    private static Reply ObjectIdleTime(Transaction txn, Arguments request)
    {
        if (txn.Read(request[2].Span).Value is null)
        {
            return Reply.Null;
        }

        return txn.GetEvictionGroup().Policy.IsLfu
            ? Reply.Error("ERR An LFU maxmemory policy is selected, idle time not tracked.")
            : txn.GetIdleSeconds(request[2].Span);
    }

    /// <summary><c>OBJECT REFCOUNT key</c>. Keys never share a value.</summary>
    private static Reply ObjectReferenceCount(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span).Value is null ? Reply.Null : 1;
}
