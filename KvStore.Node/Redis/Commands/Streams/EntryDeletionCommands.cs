using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary>
/// The commands that delete entries of streams with a look at who has yet to acknowledge them, or give them back.
/// </summary>
internal static class EntryDeletionCommands
{
    public static DataCommand[] All { get; } =
    [
        new("xdelex", -5, "write fast", 1, Delete),
        new("xackdel", -6, "write fast", 1, AcknowledgeAndDelete),
        new("xnack", -7, "write fast", 1, GiveBack),
    ];

    /// <summary>The policy that a word stands for; null when it is none.</summary>
    public static StreamDeletePolicy? PolicyOf(Arguments request, int index) =>
        request.Is(index, "KEEPREF"u8) ? StreamDeletePolicy.KeepReferences
        : request.Is(index, "DELREF"u8) ? StreamDeletePolicy.DeleteReferences
        : request.Is(index, "ACKED"u8) ? StreamDeletePolicy.AcknowledgedOnly
        : null;

    private static Reply Delete(Transaction keys, Arguments request)
    {
        var stream = RedisStream.Find(keys, request[1]);
        var (ids, policy) = Parse(request, 2);
        return stream is null ? Tell(ids, remove: null) : Tell(ids, new StreamEntryRemover(stream, policy).Remove);
    }

    private static Reply AcknowledgeAndDelete(Transaction keys, Arguments request)
    {
        var stream = RedisStream.Find(keys, request[1]);
        var (ids, policy) = Parse(request, 3);
        if (stream is null || ConsumerGroup.Find(stream, request[2]) is not { } group)
        {
            return Tell(ids, remove: null);
        }

        var removal = new StreamEntryRemover(stream, policy);
        return Tell(ids, id => !group.Acknowledge(id) ? -1 : removal.Remove(id) == 2 ? 2 : 1);
    }

    // Where there is nothing, nobody looks whether they are ids.
    private static Reply Tell(List<ReadOnlyMemory<byte>> ids, Func<StreamId, long>? remove) => remove is null
        ? ids.ConvertAll(static _ => (Reply)(-1)).ToArray()
        : ids.ConvertAll(StreamCommands.IdOf).ConvertAll(id => (Reply)remove(id)).ToArray();

    // IDS has their number and the ids, and the policy stands before or behind them.
    private static (List<ReadOnlyMemory<byte>> Ids, StreamDeletePolicy Policy) Parse(Arguments request, int from)
    {
        var ids = (List<ReadOnlyMemory<byte>>?)null;
        var policy = (StreamDeletePolicy?)null;
        for (var i = from; i < request.Count; i++)
        {
            if (ids is null && request.Is(i, "IDS"u8))
            {
                ids = IdsAt(request, ref i, "ERR Number of IDs must be a positive integer",
                    "ERR The `numids` parameter must match the number of arguments");
            }
            else
            {
                CommandException.ThrowIf(policy is not null || PolicyOf(request, i) is null);
                policy = PolicyOf(request, i);
            }
        }

        return (ids ?? throw new CommandException(), policy ?? StreamDeletePolicy.KeepReferences);
    }

    // The number, and so many ids. Afterwards the index is that of the last one.
    private static List<ReadOnlyMemory<byte>> IdsAt(Arguments request, ref int index, string noCount, string tooFew)
    {
        var from = index + 2;
        var count = from <= request.Count
            ? request.GetInteger(index + 1, noCount, min: 1)
            : throw new CommandException(noCount);
        CommandException.ThrowIf(count > request.Count - from, tooFew);
        index = from + (int)count - 1;
        return [.. Enumerable.Range(from, (int)count).Select(i => request[i])];
    }

    // Whoever claims idle entries gets it next.
    private static Reply GiveBack(Transaction keys, Arguments request)
    {
        var (stream, group) = ConsumerGroupCommands.Find(keys, request[1], request[2]);
        var mode = request.GetString(3).ToUpperInvariant();
        var ids = new List<ReadOnlyMemory<byte>>();
        var i = 4;
        CommandException.ThrowIf(
            mode is not ("SILENT" or "FAIL" or "FATAL"), "ERR mode must be SILENT, FAIL, or FATAL");
        var before = new RequestOptions(request, i, "FORCE", "RETRYCOUNT 1");
        i = before.NextIndex;
        if (i < request.Count && request.Is(i, "IDS"u8))
        {
            ids = IdsAt(
                request, ref i, "ERR numids must be a positive integer", "ERR number of IDs doesn't match numids");
            i++;
        }

        var behind = new RequestOptions(request, i, "FORCE", "RETRYCOUNT 1");
        CommandException.ThrowIf(
            behind.NextIndex < request.Count,
            $"ERR Unrecognized XNACK option '{(behind.NextIndex < request.Count ? request.GetString(behind.NextIndex) : "")}'");
        var times = behind.GetInteger("RETRYCOUNT") ?? before.GetInteger("RETRYCOUNT");
        CommandException.ThrowIf(times < 0, "ERR Invalid RETRYCOUNT value, must be >= 0");
        var isForced = before.Has("FORCE") || behind.Has("FORCE");
        return ids.ConvertAll(StreamCommands.IdOf).Count(id =>
        {
            var given = group.FindPending(id) ?? (isForced && stream.Get(id) is not null ? new PendingEntry() : null);
            if (given is not null)
            {
                var timesGiven = times ?? mode switch
                {
                    "SILENT" => Math.Max(0, given.DeliveryCount - 1),
                    "FATAL" => long.MaxValue,
                    _ => given.DeliveryCount,
                };
                group.PutPending(id, new PendingEntry { DeliveryCount = timesGiven });
            }

            return given is not null;
        });
    }
}
