using System.Security.Cryptography;
using KvStore.Commands;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>
/// The commands that send the data as an RDB file: Redis's <c>SYNC</c> for <c>redis-cli --rdb</c>, and <c>EXPORT</c>
/// for <c>kvstore export</c>. As in Redis, permission to run them covers all keys.
/// </summary>
internal static class ExportCommands
{
    private const int EofMarkLength = 40;

    public static Command ReplConf { get; } = new ConnectionCommand(
        "replconf", arity: -1, Admin | NoScript | Loading | Stale, AclCategories.None, Configure);

    public static Command[] All { get; } =
    [
        ReplConf,
        new FileCommand("sync", arity: 1, SyncAsync),
        new FileCommand("export", arity: -1, ExportAsync),
    ];

    /// <summary><c>REPLCONF [option value ...]</c>. The options that describe a replica have no effect.</summary>
    private static Reply Configure(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(request.Count % 2 == 0);
        for (var i = 1; i < request.Count; i += 2)
        {
            if (request.Is(i, "rdb-only"u8))
            {
                connection.SyncOptions &= ~SyncOptions.RdbOnly;
                connection.SyncOptions |= request.GetInteger(i + 1) == 1 ? SyncOptions.RdbOnly : SyncOptions.None;
            }
            else if (request.Is(i, "rdb-filter-only"u8))
            {
                CommandException.ThrowIf(
                    !request.Is(i + 1, "functions"u8),
                    $"ERR Unsupported rdb-filter-only option: {request.GetExcerpt(i + 1)}");
                connection.SyncOptions |= SyncOptions.FunctionsOnly;
            }
            else if (!request.Is(i, "capa"u8) && !request.Is(i, "listening-port"u8) && !request.Is(i, "ip-address"u8))
            {
                return Reply.Error($"ERR Unrecognized REPLCONF option: {request.GetExcerpt(i)}");
            }
        }

        return Reply.Ok;
    }

    /// <summary><c>SYNC</c>. As in Redis's diskless transfer, a random mark precedes and follows the file.</summary>
    private static async Task<Reply> SyncAsync(RedisConnection connection, Arguments request)
    {
        var options = connection.SyncOptions;
        CommandException.ThrowIf(
            !options.HasFlag(SyncOptions.RdbOnly),
            $"ERR {UnsupportedCommands.FindAdvice("psync")}, or 'redis-cli --rdb' of Redis 6.2 or later for a file");
        var mark = Encoding.ASCII.GetBytes(RandomNumberGenerator.GetHexString(EofMarkLength, lowercase: true));
        using var transfer = new ExportTransfer(connection);
        var error = await transfer.RunAsync(after: null, (view, _) =>
        {
            var export = options.HasFlag(SyncOptions.FunctionsOnly)
                ? RdbExport.OfFunctions(view)
                : RdbExport.OfAll(view, format: null);
            transfer.EndKeepAlives();
            transfer.Send([.. "$EOF:"u8, .. mark, .. "\r\n"u8]);
            export.WriteTo(transfer.Send);
            transfer.Send(mark);
        });

        // Within the file an error would pass for data. The missing mark tells the client that it is incomplete.
        return transfer.HasSent ? connection.CloseAfter(Reply.None) : error!.Value;
    }

    /// <summary>
    /// <c>EXPORT [FORMAT name | AFTER index]</c>. It sends an <see cref="ExportHeader"/>, then pairs of the number of
    /// keys so far and a piece of the file, and then <c>OK</c> or an error. Empty lines can precede each of these.
    /// </summary>
    private static async Task<Reply> ExportAsync(RedisConnection connection, Arguments request)
    {
        var options = request.ParseOptions(1, "FORMAT 1", "AFTER 1");
        CommandException.ThrowIf(options.All.Count > 1);
        var after = options.GetInteger("AFTER", min: 0);
        var name = options.GetExcerpt("FORMAT");
        var format = name is null ? null : RdbFormat.Find(name) ?? throw new CommandException(
            $"ERR The format must be one of {string.Join(", ", RdbFormat.All.Select(known => known.Name))}");

        // A follower's stale state would show no changes, and the client would take its copy for complete.
        connection.KnowsNodeIsLeader = true;
        using var transfer = new ExportTransfer(connection);
        var error = await transfer.RunAsync(after, (view, log) =>
        {
            var changes = after is { } index ? ChangedKeys.Find(view, index, log, connection.Server.Store.Log) : null;
            var export = changes is null
                ? RdbExport.OfAll(view, format)
                : RdbExport.OfChanges(view, changes);
            transfer.SendReply(ExportHeader.Create(view, export, changes).ToReply());
            export.WriteTo(piece => transfer.SendReply(new Reply[] { export.WrittenKeyCount, piece.ToArray() }));
        });
        return error ?? Reply.Ok;
    }

    // Unlike that of an AsyncCommand, the handler writes to the output itself, so no other reply may be pending.
    private sealed class FileCommand(string name, int arity, AsyncHandler handler)
        : Command(name, arity, Admin | NoScript | NoMulti, AclCategories.None, KeySpec.None), IExecutableCommand
    {
        public async ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            await connection.Output.DrainAsync(drainAll: true);
            await connection.Output.SendAsync();
            connection.IsExporting = true;
            try
            {
                var reply = await handler(connection, request);
                connection.Relay?.IsReplySecret = true; // A receipt would have only the end of the reply.
                connection.Replies.Add(reply);
            }
            finally
            {
                connection.IsExporting = false;
            }
        }
    }
}
