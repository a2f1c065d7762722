using System.IO.Hashing;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Resp.Rdb;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>A value as bytes, and a value made of such bytes, here, in another cluster, or in Redis.</summary>
internal static class DumpCommands
{
    private const int DumpedMax = 60 << 20; // The longest reply has 64 MiB.
    public const int MaxRestorePayloadBytes = 8 << 20;
    private const int BytesInStep = 64;
    private const int NameBytesMax = short.MaxValue; // Of a group of consumers, or one of them.

    public static DataCommand[] All { get; } =
    [
        new("dump", 2, "readonly", 1, Dump),
        new("restore", -4, "write denyoom", 1, Restore) { MaxArgumentBytes = MaxRestorePayloadBytes },
    ];

    private static Reply Dump(Transaction keys, Arguments request)
    {
        if (RdbConverter.Dump(keys, request[1]) is not { } value)
        {
            return Reply.Null;
        }

        var payload = keys.IsTooLarge ? [] : RdbPayload.Write(value);
        CommandException.ThrowIf(
            payload.Length > DumpedMax, $"ERR the value would come to more than {DumpedMax} bytes");
        return payload;
    }

    private static Reply Restore(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(4, "REPLACE", "ABSTTL", "IDLETIME 1", "FREQ 1");
        options.GetInteger("IDLETIME", "ERR Invalid IDLETIME value, must be >= 0", min: 0);
        CommandException.ThrowIf(
            options.GetInteger("FREQ") is < 0 or > 255, "ERR Invalid FREQ value, must be >= 0 and <= 255");
        var key = request[1];
        var payload = request[3];
        CommandException.ThrowIf(
            !options.Has("REPLACE") && keys.Read(key.Span).Value is not null,
            "BUSYKEY Target key name already exists.");
        var ttlMs = request.GetInteger(2);
        CommandException.ThrowIf(ttlMs < 0, "ERR Invalid TTL value, must be >= 0");
        var isOld = LegacyDumpPayload.IsOne(payload.Span);
        CommandException.ThrowIf(!isOld && !RdbPayload.HasValidChecksum(payload.Span), CommandException.BadPayload);
        keys.Steps += payload.Length / BytesInStep;
        var endsAtMs = ttlMs == 0 || options.Has("ABSTTL") ? ttlMs : ExpiryFormat.Milliseconds.Read(keys, request, 2);
        var value = isOld ? null : Read(payload);
        keys.Steps += value is null ? 0 : value.Elements.Count + (value.Stream?.Entries.Count ?? 0);
        if (endsAtMs > 0 && endsAtMs <= keys.StartTimeMs)
        {
            keys.Delete(key);
        }
        else if (value is null)
        {
            LegacyDumpPayload.Restore(keys, key, payload.Span, endsAtMs);
        }
        else
        {
            RdbConverter.Restore(keys, key, value, endsAtMs);
        }

        return Reply.Ok;
    }

    private static RdbValue Read(ReadOnlyMemory<byte> payload)
    {
        try
        {
            var value = RdbPayload.Read(payload, Transaction.MaxWrittenBytes);
            var isLong = value.Elements.Exists(element =>
                    Math.Max(element.Name.Length, element.Value.Length) > Limits.MaxValueBytes)
                || value.Stream?.Entries.Exists(entry => entry.Entry.CalculateSize() > Limits.MaxValueBytes) == true
                || value.Stream?.Groups.Exists(group =>
                    group.Consumers.Exists(consumer => consumer.Name.Length > NameBytesMax)
                    || group.Name.Length > NameBytesMax) == true;
            return isLong ? throw new CommandException(CommandException.StringTooLong) : value;
        }
        catch (RdbException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    }
}

/// <summary>
/// What <c>DUMP</c> gave up to version 1.0: the rows that a value stands in, the first of them that under its key, and
/// behind them a version (8 bits) and the XxHash3 of all that (64 bits).
/// </summary>
internal static class LegacyDumpPayload
{
    private const byte Version = 1;
    private const int HashBytes = sizeof(ulong);

    public static bool IsOne(ReadOnlySpan<byte> payload) =>
        payload.Length > HashBytes && payload[^(HashBytes + 1)] == Version
            && XxHash3.Hash(payload[..^HashBytes]).AsSpan().SequenceEqual(payload[^HashBytes..]);

    public static void Restore(Transaction keys, ReadOnlyMemory<byte> key, ReadOnlySpan<byte> payload, long endsAtMs)
    {
        var rows = SnapshotChunk.Parser.ParseFrom(payload[..^(HashBytes + 1)]).Rows;
        if (rows[0].Type == DataType.String)
        {
            keys.Put(key, rows[0].Value.Memory, endsAtMs);
            return;
        }

        var collection = StoredCollection.Create(keys, key, rows[0].Type, endsAtMs);
        collection.Metadata.MergeFrom(rows[0].Value); // It has no id, so that of the new one stays.
        collection.MarkModified();
        foreach (var row in rows.Skip(1))
        {
            collection.PutRow(row.Key.Span, row.Value.Memory);
        }
    }
}
