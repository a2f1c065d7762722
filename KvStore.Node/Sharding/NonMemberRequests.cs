using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>
/// Decides what a Redis client without the cluster secret may do on a shard that is no member. Its login proves nothing
/// there, so it may only set its connection up, and find the other shards.
/// </summary>
internal static class NonMemberRequests
{
    /// <summary>Returns the error for a request that its keys have not redirected; null if it may run.</summary>
    public static string? FindRefusal(
        ShardRouter router, ShardMembership membership, Command command, Arguments request)
    {
        // An application may subscribe while its cluster is starting. No message arrives until the shard has joined.
        var subscribes = command.Name is "subscribe" or "psubscribe";
        if (SetsUpConnection(command, request) || (subscribes && membership == ShardMembership.Joining))
        {
            return null;
        }

        // Any member can serve these, and a redirection also makes the client reload its list of the shards.
        if (subscribes || command.Name == "publish")
        {
            var slot = HashSlot.Of(request[1].Span);
            if (router.Locate(slot, out var owner) is null && owner is not null)
            {
                return $"MOVED {slot} {owner.RedisAddress}";
            }
        }

        return $"CLUSTERDOWN {router.NonMemberMessage}";
    }

    private static bool SetsUpConnection(Command command, Arguments request)
    {
        var subcommand = command.FindSubcommand(request);
        var categories = command.Categories | (subcommand?.Categories ?? AclCategories.None);
        return command.Name switch
        {
            "info" or "role" or "unsubscribe" or "punsubscribe" or "sunsubscribe" => true,
            "config" => subcommand?.Name == "get",
            "cluster" => subcommand?.Name is not ("countkeysinslot" or "getkeysinslot"),
            _ => (categories & (AclCategories.Connection | AclCategories.Transaction)) != 0
                && !categories.HasFlag(AclCategories.Admin),
        };
    }
}
