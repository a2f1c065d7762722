using KvStore.Client;
using KvStore.Node.Redis;
using KvStore.Resp;

namespace KvStore.Node.Http;

/// <summary><c>GET /admin/slowlog</c>. Unlike <c>SLOWLOG GET</c>, it has room for where the time went.</summary>
internal static class SlowLogEndpoint
{
    public static void MapSlowLogEndpoint(this RouteGroupBuilder admin) =>
        admin.MapGet("/slowlog", GetAsync)
            .WithSummary("List the slow Redis commands that this node knows of")
            .Produces<SlowLogInfo>();

    private static async Task<IResult> GetAsync(RedisServer server)
    {
        await Task.Yield(); // Serializing a few megabytes would hold up a socket thread.
        var entries = server.SlowLog.GetAll().OrderByDescending(entry => entry.TimeUs);
        return JsonResponse.Create(new SlowLogInfo([.. entries.Select(Describe)]));
    }

    private static SlowCommand Describe(CommandLogEntry entry) => new(
        entry.NodeId,
        entry.Id,
        DateTimeOffset.FromUnixTimeMilliseconds(entry.UnixTimeMs).UtcDateTime,
        (long)entry.Times.Running.TotalMicroseconds,
        (long)entry.Times.Waiting.TotalMicroseconds,
        (long)entry.Times.Replicating.TotalMicroseconds,
        Array.ConvertAll(entry.Arguments, argument => PrintableText.Escape(argument)),
        entry.ClientAddress,
        entry.ClientName);
}
