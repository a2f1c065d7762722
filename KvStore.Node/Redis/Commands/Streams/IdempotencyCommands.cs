using System.IO.Hashing;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary>How a producer calls the entry that it adds with <c>XADD</c>, so that it can send it again.</summary>
/// <param name="Name">Null when the entry's content is its name.</param>
internal readonly record struct IdempotencyOption(ReadOnlyMemory<byte> Producer, ReadOnlyMemory<byte>? Name)
{
    /// <summary>Reads what stands behind <c>IDMP</c> or <c>IDMPAUTO</c>.</summary>
    /// <exception cref="CommandException">A part is missing.</exception>
    public static IdempotencyOption Parse(Arguments request, int index)
    {
        var word = request.GetString(index).ToUpperInvariant();
        var hasName = request.Is(index, "IDMP"u8);
        CommandException.ThrowIf(index + (hasName ? 2 : 1) >= request.Count);
        var found =
            new IdempotencyOption(request[index + 1], hasName ? request[index + 2] : (ReadOnlyMemory<byte>?)null);
        CommandException.ThrowIf(found.Producer.IsEmpty, $"ERR syntax error, {word} requires a non-empty producer ID");
        CommandException.ThrowIf(
            found.Name?.IsEmpty == true, $"ERR syntax error, {word} requires a non-empty idempotent ID");
        CommandException.ThrowIf(
            found.Producer.Length > Limits.MaxKeyBytes || found.Name?.Length > Limits.MaxKeyBytes,
            $"ERR a producer, and what it calls an entry, have up to {Limits.MaxKeyBytes} bytes");
        return found;
    }

    /// <summary>The name of an entry, whatever the order of its fields.</summary>
    public ReadOnlyMemory<byte> NameOf(StreamEntry entry)
    {
        if (Name is { } name)
        {
            return name;
        }

        var fields = entry.FieldsAndValues.Chunk(2)
            .Select(field => XxHash128.Hash([.. XxHash128.Hash(field[0].Span), .. field[1].Span]));
        return XxHash128.Hash(
            [.. fields.OrderBy(Convert.ToHexString, StringComparer.Ordinal).SelectMany(field => field)]);
    }
}

/// <summary>The commands for such names.</summary>
internal static class IdempotencyCommands
{
    private const int SecondsMax = 86_400;
    private const int CountMax = 10_000;

    public static DataCommand[] All { get; } =
    [
        new("xcfgset", -2, "write fast", 1, Configure),
        new("xidmprecord", 5, StringCommands.Writes, 1, Record),
    ];

    private static Reply Configure(Transaction keys, Arguments request)
    {
        var rows = Find(keys, request).Collection;
        var options = request.ParseOptions(2, "IDMP-DURATION 1", "IDMP-MAXSIZE 1");
        CommandException.ThrowIf(options.All.Count == 0, "ERR At least one parameter must be specified");
        var twice = options.All.GroupBy(option => option.Word).FirstOrDefault(same => same.Count() > 1)?.Key;
        CommandException.ThrowIf(twice is not null, $"ERR {twice} specified multiple times");
        var seconds = options.GetInteger("IDMP-DURATION");
        var count = options.GetInteger("IDMP-MAXSIZE");
        CommandException.ThrowIf(
            seconds is < 1 or > SecondsMax, $"ERR IDMP-DURATION must be between 1 and {SecondsMax} seconds");
        CommandException.ThrowIf(
            count is < 1 or > CountMax, $"ERR IDMP-MAXSIZE must be between 1 and {CountMax} entries");
        keys.RequireFormat(format: 1);
        rows.Metadata.IdmpDurationSeconds = (int?)seconds ?? rows.Metadata.IdmpDurationSeconds;
        rows.Metadata.IdmpMaxSize = (int?)count ?? rows.Metadata.IdmpMaxSize;
        rows.MarkModified();
        return Reply.Ok;
    }

    private static RedisStream Find(Transaction keys, Arguments request) =>
        RedisStream.Find(keys, request[1]) ?? throw new CommandException("ERR no such key");

    private static Reply Record(Transaction keys, Arguments request)
    {
        var id = StreamCommands.IdOf(request[4]);
        var stream = Find(keys, request);
        CommandException.ThrowIf(stream.Get(id) is null, "ERR No such message in stream");
        new IdempotentProducers(stream, keys).Add(request[2], request[3], id);
        return Reply.Ok;
    }
}
