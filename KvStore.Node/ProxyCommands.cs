using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Proxy;

namespace KvStore.Node;

/// <summary>Derives what a proxy must know of Redis commands from their declarations.</summary>
internal static class ProxyCommands
{
    public static CommandClassifier Classifier { get; } =
        new(request => BuiltInCommands.Table.Find(request[0].Span)?.Has(CommandFlags.Blocking) == true);
}
