using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>Sends the commands of a replication stream to a target with hash slots.</summary>
/// <remarks>
/// A batch cannot be one transaction there, so it is a plain pipeline for each shard. A primary endpoint executes that
/// exactly once by itself, and verification repairs what a lost connection has repeated.
/// </remarks>
internal static class ShardRouting
{
    /// <summary>Returns the key by which a command of a replication stream is routed.</summary>
    public static ReadOnlyMemory<byte> GetKey(ReadOnlyMemory<byte>[] command) => command.ElementAtOrDefault(
        GetName(command) switch
        {
            "XGROUP" or "BITOP" or "MSETEX" => 2,
            "EVAL" or "EVALSHA" => 3,
            _ => 1,
        });

    /// <summary>Splits a command that treats each of its keys alike into one for each key.</summary>
    /// <remarks>One that replaces a key in another slot will be refused, but the old value must not remain.</remarks>
    public static IEnumerable<ReadOnlyMemory<byte>[]> Split(ReadOnlyMemory<byte>[] command) => GetName(command) switch
    {
        "DEL" or "UNLINK" => command.Skip(1).Select(key => RespClient.Command("DEL", key)),
        "MSET" or "MSETNX" => command.Skip(1).Chunk(2).Select(pair => RespClient.Command("SET", pair)),
        "JSON.MSET" => command.Skip(1).Chunk(3).Select(triple => RespClient.Command("JSON.SET", triple)),
        _ => FindStrandedKey(command) is { } key ? [command, RespClient.Command("DEL", key)] : [command],
    };

    /// <summary>Returns the key that a command replaces outside the slot of its first key; null if none.</summary>
    public static ReadOnlyMemory<byte>? FindStrandedKey(ReadOnlyMemory<byte>[] command)
    {
        var position = GetName(command) switch
        {
            "RENAME" or "COPY" => 2,
            "SORT" => FindStoreOperand(command, firstOption: 2),
            "GEORADIUS" => FindStoreOperand(command, firstOption: 6),
            "GEORADIUSBYMEMBER" => FindStoreOperand(command, firstOption: 5),
            _ => 0,
        };
        var isStranded = position > 0 && HashSlot.Of(command[position].Span) != HashSlot.Of(command[1].Span);
        return isStranded ? command[position] : default(ReadOnlyMemory<byte>?);
    }

    /// <summary>Sends the commands for one shard.</summary>
    /// <returns>How often keys were left to verification: refused for their slots, or perhaps written twice.</returns>
    public static int Send(TargetConnection shard, List<ReadOnlyMemory<byte>[]> commands)
    {
        var failureCount = shard.FailureCount;

        // Verification copies every key that the source has, but keeps one that a command such as RENAME has deleted.
        var deletions = commands.Zip(shard.Send(commands))
            .Where(pair => pair.Second.Kind == ReplyKind.Error && pair.Second.Text.Span.StartsWith("CROSSSLOT"u8))
            .Select(pair => RespClient.Command("DEL", GetKey(pair.First)))
            .ToList();
        return (deletions is [] ? 0 : shard.Send(deletions).Length) + shard.FailureCount - failureCount;
    }

    // Returns 0 if there is no such option. An operand can have the name of an option.
    private static int FindStoreOperand(ReadOnlyMemory<byte>[] command, int firstOption)
    {
        var position = 0;
        for (var i = firstOption; i < command.Length - 1; i++)
        {
            var option = GetName(command.AsSpan(i));
            if (option is "STORE" or "STOREDIST")
            {
                position = i + 1;
            }

            i += option is "STORE" or "STOREDIST" or "BY" or "GET" ? 1 : 0;
        }

        return position;
    }

    private static string GetName(ReadOnlySpan<ReadOnlyMemory<byte>> command) =>
        Encoding.ASCII.GetString(command[0].Span).ToUpperInvariant();
}
