using System.Collections.Frozen;
using KvStore.Node.Redis;
using KvStore.Proxy;
using KvStore.Resp;

namespace KvStore.Node;

/// <summary>Derives what a proxy must know of Redis commands from their declarations.</summary>
internal static class ProxyCommands
{
    // The commands without the flag ReadOnly that affect nothing but their own connection.
    private static readonly FrozenSet<string> SessionCommands = FrozenSet.Create(
        "auth", "hello", "select", "reset", "quit", "ping", "echo", "time", "info", "role", "command",
        "multi", "exec", "discard", "watch", "unwatch", "wait", "waitaof", "monitor", "pubsub",
        "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe");

    public static CommandClassifier Classifier { get; } = new(IsRepeatable, IsBlocking);

    private static bool IsBlocking(Arguments request) =>
        BuiltInCommands.Table.Find(request[0].Span)?.Has(CommandFlags.Blocking) == true;

    private static bool IsRepeatable(Arguments request) => BuiltInCommands.Table.Find(request[0].Span) switch
    {
        { Name: "client" } => request.Count < 2 || !(request.Is(1, "KILL"u8) || request.Is(1, "UNBLOCK"u8)),
        { } command => command.Has(CommandFlags.ReadOnly) || SessionCommands.Contains(command.Name),
        null => false, // The leader may run a newer release that has the command.
    };
}
