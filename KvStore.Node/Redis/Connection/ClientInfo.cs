namespace KvStore.Node.Redis;

/// <summary>Formats a connection as a line of <c>CLIENT LIST</c>.</summary>
internal static class ClientInfo
{
    /// <summary>
    /// Returns the line. Fields that are not measured have constant values, as some clients require them.
    /// </summary>
    public static string Format(RedisConnection connection)
    {
        var time = connection.Server.Time;
        var ageSeconds = time.GetElapsedTime(connection.ConnectedAt).TotalSeconds;
        var idleSeconds = time.GetElapsedTime(connection.Calls.StartedAt).TotalSeconds;
        return $"id={connection.Id} addr={connection.RemoteAddress} laddr={connection.LocalAddress} fd=-1 "
            + $"name={connection.Name} age={ageSeconds:0} idle={idleSeconds:0} flags={FormatFlags(connection)} "
            + $"db={connection.Database} sub={connection.CountSubscriptions(ChannelKind.Plain)} "
            + $"psub={connection.CountSubscriptions(ChannelKind.Pattern)} "
            + $"ssub={connection.CountSubscriptions(ChannelKind.Sharded)} "
            + $"multi={connection.Multi?.Count ?? -1} "
            + "qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r "
            + $"cmd={connection.Calls.Current?.Name ?? "NULL"} "
            + $"user={connection.Session.User?.Name ?? User.DefaultName} "
            + $"redir=-1 resp={(connection.Replies.IsResp3 ? 3 : 2)} "
            + $"lib-name={connection.LibraryName} lib-ver={connection.LibraryVersion}\n";
    }

    private static string FormatFlags(RedisConnection connection)
    {
        var flags = string.Concat(
            connection.HasSubscriptions ? "P" : "",
            connection.Multi is null ? "" : "x",
            connection.BlockedCommand is null ? "" : "b");
        return flags.Length > 0 ? flags : "N";
    }
}
