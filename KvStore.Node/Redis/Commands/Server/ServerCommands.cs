using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands that describe the server, and a stub for modules, which clients probe.</summary>
internal static class ServerCommands
{
    public static Command[] All { get; } =
    [
        new KeyspaceCommand("info", arity: -1, Loading | Stale | Sentinel, AclCategories.Dangerous, Info),
        new DataCommand("time", arity: 1, Loading | Stale | Fast, AclCategories.None, KeySpec.None, Time),
        new DataCommand("lastsave", arity: 1, Loading | Stale | Fast, AclCategories.Admin, KeySpec.None, LastSave),
        new ConnectionCommand("module", arity: -2, NoScript, AclCategories.None,
        [
            new("list", arity: 2, AclCategories.Admin, "LIST", (_, _) => Array.Empty<Reply>()),
            new("load", AclCategories.Admin),
            new("loadex", AclCategories.Admin),
            new("unload", AclCategories.Admin),
        ])
        {
            Fallback = (_, _) => Reply.Error("ERR modules are not supported"),
        },
    ];

    private static Reply Info(Transaction txn, Arguments request)
    {
        var sections = request.Rest.Select(name => Encoding.UTF8.GetString(name.Span).ToLowerInvariant()).ToHashSet();
        return Reply.Verbatim(IRedisCaller.Require(txn).GetInfo(txn, sections));
    }

    private static Reply Time(Transaction txn, Arguments request)
    {
        var microseconds = txn.Clock.ReadUs() + (txn.Catalog.Clock.OffsetMs * 1_000);
        return new Reply[] { $"{microseconds / 1_000_000}", $"{microseconds % 1_000_000}" };
    }

    // Every acknowledged write is already on disk, so the last save is always now.
    private static Reply LastSave(Transaction txn, Arguments request) => txn.Catalog.Clock.ToUnixMs(txn.NowMs) / 1_000;
}
