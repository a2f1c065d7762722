using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Proxy;

namespace KvStore.Node;

/// <summary>Derives what a proxy must know of Redis commands from their declarations.</summary>
internal static class ProxyCommands
{
    public static CommandClassifier Classifier { get; } = new(
        IsBlocking: request => BuiltInCommands.Table.Find(request[0].Span)?.Has(CommandFlags.Blocking) == true,
        MayPublish: request => BuiltInCommands.Table.Find(request[0].Span)?.Name
            is "publish" or "spublish" or "eval" or "evalsha" or "fcall" or "exec");
}
