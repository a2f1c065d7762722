using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>Finds the users and settings on which a source's clients rely, and which no key brings along.</summary>
internal static class ServerConfiguration
{
    private static readonly string[] Settings = ["maxmemory", "maxmemory-policy", "notify-keyspace-events"];

    /// <summary>Returns a phrase for each thing that the operator has to copy, which says how.</summary>
    public static List<string> DescribeUncopied(
        RedisEndpoint source, ImportTarget target, CancellationToken cancellationToken)
    {
        using var client = new RespClient(source);
        using var connection = new TargetConnection(target.Shards[0], cancellationToken);
        var settings =
            from name in Settings
            let request = RespClient.Command($"CONFIG GET {name}")
            let value = GetValue(client.ExecuteAll(request)[0])
            where value is not (null or "" or "0")
            let own = GetValue(connection.Send(request)[0])
            where own is not null && !IsSame(name, value, own)
            select $"the setting {name}; to take it over, send CONFIG SET {name} {value}";
        return [.. DescribeUsers(client), .. settings];
    }

    private static IEnumerable<string> DescribeUsers(RespClient client)
    {
        // Before Redis 6, and where a service manages the users, the command is unknown.
        var reply = client.Execute("ACL", "LIST");
        if (reply.Kind == ReplyKind.Error && reply.ToText().StartsWith("NOPERM", StringComparison.Ordinal))
        {
            return ["any ACL users; to copy them, run the command again with --users, as a user who may run ACL LIST"];
        }

        var names = AclUser.FromReply(reply).Where(user => !user.IsOpenDefault).Select(user => user.Name).ToList();
        return names is []
            ? []
            : [$"the ACL users {string.Join(", ", names)}; to copy them, run the command again with --users"];
    }

    // Managed services disable CONFIG.
    private static string? GetValue(Reply reply) => reply.Items is [_, var value] ? value.ToText() : null;

    // Servers list the letters of the events in different orders.
    private static bool IsSame(string name, string first, string second) =>
        name == "notify-keyspace-events" ? first.ToHashSet().SetEquals(second) : first == second;
}
