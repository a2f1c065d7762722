using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>What a connection needs to know of a command beyond its declaration.</summary>
internal static class CommandExtensions
{
    /// <summary>Returns whether a request is a write of data, which a replica refuses without executing it.</summary>
    public static bool NeedsLeader(this Command command, Arguments request) =>
        command is DataCommand data && !data.RunsOnFollower(request);
}
