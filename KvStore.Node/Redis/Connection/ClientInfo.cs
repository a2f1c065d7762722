using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>Formats a connection as a line of <c>CLIENT LIST</c>.</summary>
internal static class ClientInfo
{
    private const int MaxListedLength = 4 << 10;

    /// <summary>Cuts a name for a listing or a log, which can hold thousands that no client is charged for.</summary>
    public static string Shorten(string name) => name.Length > MaxListedLength ? name[..MaxListedLength] : name;

    /// <summary>
    /// Returns the line. Fields that are not measured have constant values, as some clients require them.
    /// </summary>
    public static string Format(RedisConnection connection)
    {
        var time = connection.Server.Time;
        var ageSeconds = time.GetElapsedTime(connection.ConnectedAt).TotalSeconds;
        var idleSeconds = time.GetElapsedTime(connection.Calls.StartedAt).TotalSeconds;
        var account = connection.Account;
        var outputBytes = account.GetBytes(MemoryUse.Output) + account.GetBytes(MemoryUse.Messages);
        var multiBytes = connection.Multi?.HeldBytes ?? 0;
        var requestBytes = Math.Max(account.GetBytes(MemoryUse.Request) - multiBytes, 0);
        var subcommand = connection.Calls.Subcommand is { } current ? $"|{current.Name}" : "";
        return $"id={connection.Id} addr={connection.RemoteAddress} laddr={connection.LocalAddress} fd=-1 "
            + $"name={Shorten(connection.Name)} "
            + $"age={ageSeconds:0} idle={idleSeconds:0} flags={FormatFlags(connection)} "
            + $"db={connection.Database} sub={connection.CountSubscriptions(ChannelKind.Plain)} "
            + $"psub={connection.CountSubscriptions(ChannelKind.Pattern)} "
            + $"ssub={connection.CountSubscriptions(ChannelKind.Sharded)} "
            + $"multi={connection.Multi?.Count ?? -1} "
            + $"qbuf={account.GetBytes(MemoryUse.Input) + account.GetBytes(MemoryUse.ReadAhead) + requestBytes} "
            + "qbuf-free=0 "
            + $"argv-mem={account.GetBytes(MemoryUse.Commands)} multi-mem={multiBytes} obl=0 oll=0 "
            + $"omem={outputBytes} tot-mem={account.Bytes} events=r "
            + $"cmd={connection.Calls.Current?.Name ?? "NULL"}{subcommand} "
            + $"user={Shorten(connection.Session.User?.Name ?? User.DefaultName)} "
            + $"redir={connection.RedirectId} resp={(connection.Replies.IsResp3 ? 3 : 2)} "
            + $"lib-name={Shorten(connection.LibraryName)} lib-ver={Shorten(connection.LibraryVersion)}\n";
    }

    private static string FormatFlags(RedisConnection connection)
    {
        var tracking = connection.Tracking;
        var flags = string.Concat(
            connection.IsMonitor ? "O" : "",
            connection.IsSubscribed ? "P" : "",
            connection.Multi is null ? "" : "x",
            connection is not { BlockedCommand: null, BlockedRead: null, IsBlocked: false } ? "b" : "",
            tracking is null ? "" : "t",
            tracking is { IsRedirectBroken: true } ? "R" : "",
            tracking?.Prefixes is null ? "" : "B",
            connection.IsNoTouch ? "T" : "");
        return flags.Length > 0 ? flags : "N";
    }
}
