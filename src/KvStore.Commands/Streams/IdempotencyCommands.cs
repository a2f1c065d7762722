using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that manage the deduplication behind <c>XADD</c>'s <see cref="IdempotencyOption"/>.</summary>
internal static class IdempotencyCommands
{
    private const int MaxDurationSeconds = IdempotentProducers.DurationLimitSeconds;
    private const int MaxIdsPerProducer = IdempotentProducers.MaxSizeLimit;

    public static DataCommand[] All { get; } =
    [
        new("xcfgset", arity: -2, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XCfgSet),
        new("xidmprecord", arity: 5, Write | DenyOom | Fast, AclCategories.Stream,
            KeySpec.One(KeyAccess.Write), XIdmpRecord),
    ];

    /// <summary><c>XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]</c></summary>
    private static Reply XCfgSet(Transaction txn, Arguments request)
    {
        var stream = RedisStream.Find(txn, request[1]) ?? throw new CommandException("ERR no such key");
        var options = request.ParseOptions(2, "IDMP-DURATION 1", "IDMP-MAXSIZE 1");
        CommandException.ThrowIf(options.All.Count == 0, "ERR At least one parameter must be specified");
        var duplicate = options.All.GroupBy(option => option.Name).FirstOrDefault(group => group.Count() > 1)?.Key;
        CommandException.ThrowIf(duplicate is not null, $"ERR {duplicate} specified multiple times");
        var durationSeconds = options.GetInteger("IDMP-DURATION");
        var maxSize = options.GetInteger("IDMP-MAXSIZE");
        CommandException.ThrowIf(
            durationSeconds is < 1 or > MaxDurationSeconds,
            $"ERR IDMP-DURATION must be between 1 and {MaxDurationSeconds} seconds");
        CommandException.ThrowIf(
            maxSize is < 1 or > MaxIdsPerProducer,
            $"ERR IDMP-MAXSIZE must be between 1 and {MaxIdsPerProducer} entries");

        var producers = new IdempotentProducers(stream);
        if ((durationSeconds ?? producers.DurationSeconds) != producers.DurationSeconds
            || (maxSize ?? producers.MaxSize) != producers.MaxSize)
        {
            // As in Redis, a change of the settings forgets the idempotent IDs.
            stream.RemoveRows([StreamRow.IdempotentLookupTag]);
            stream.RemoveRows([StreamRow.IdempotentEvictionTag]);
        }

        var metadata = stream.Collection.Metadata;
        metadata.IdmpDurationSeconds = (int?)durationSeconds ?? metadata.IdmpDurationSeconds;
        metadata.IdmpMaxSize = (int?)maxSize ?? metadata.IdmpMaxSize;
        stream.Collection.MarkModified();
        return Reply.Ok;
    }

    /// <summary><c>XIDMPRECORD key pid iid stream-id</c>. It records an idempotent ID for an existing entry.</summary>
    private static Reply XIdmpRecord(Transaction txn, Arguments request)
    {
        var id = StreamArguments.ParseId(request[4]);
        var stream = RedisStream.Find(txn, request[1]) ?? throw new CommandException("ERR no such key");
        CommandException.ThrowIf(!stream.Contains(id), "ERR No such message in stream");
        IdempotencyOption.ValidateIds("XIDMPRECORD", request[2], request[3]);
        new IdempotentProducers(stream).Add(request[2], request[3], id);
        return Reply.Ok;
    }
}
