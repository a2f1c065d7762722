using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// <c>DUMP</c> and <c>RESTORE</c>. Payloads are in the RDB format, so values can move between clusters and to and from
/// Redis.
/// </summary>
internal static class DumpCommands
{
    // Decoding this many payload bytes takes about as long as reading a row; see ExecutionBudget.Steps.
    private const int BytesPerStep = 64;

    public static DataCommand[] All { get; } =
    [
        new("dump", arity: 2, ReadOnly, AclCategories.Keyspace, KeySpec.One(KeyAccess.Read), Dump),
        DeclareRestore("restore"),

        // MIGRATE sends this from a Redis Cluster. No slot is ever half moved here, so there is nothing to ask for.
        DeclareRestore("restore-asking"),
    ];

    private static DataCommand DeclareRestore(string name) =>
        new(name, arity: -4, Write | DenyOom, AclCategories.Keyspace | AclCategories.Dangerous,
            KeySpec.One(KeyAccess.Write), Restore)
        {
            TakesPayload = true,
        };

    /// <summary><c>DUMP key</c></summary>
    private static Reply Dump(Transaction txn, Arguments request)
    {
        if (RdbForm.Dump(txn, request[1]) is not { } value)
        {
            return Reply.Null;
        }

        // If the read limit was exceeded, the value is incomplete and the caller replaces this reply with an error.
        return txn.Budget.IsTooLarge ? [] : RdbPayload.Write(value);
    }

    /// <summary><c>RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]</c></summary>
    private static Reply Restore(Transaction txn, Arguments request)
    {
        var key = request[1];
        var payload = request[3];

        // IDLETIME and FREQ are validated but ignored, because uses of keys are not stored with them.
        var options = request.ParseOptions(4, "REPLACE", "ABSTTL", "IDLETIME 1", "FREQ 1");
        options.GetInteger("IDLETIME", "ERR Invalid IDLETIME value, must be >= 0", min: 0);
        CommandException.ThrowIf(
            options.GetInteger("FREQ") is < 0 or > 255, "ERR Invalid FREQ value, must be >= 0 and <= 255");
        CommandException.ThrowIf(
            !options.Has("REPLACE") && txn.ReadForUpdate(key.Span).Value is not null,
            "BUSYKEY Target key name already exists.");
        var ttlMs = request.GetInteger(2);
        CommandException.ThrowIf(ttlMs < 0, "ERR Invalid TTL value, must be >= 0");
        CommandException.ThrowIf(!RdbPayload.HasValidChecksum(payload.Span), CommandException.BadPayload);

        txn.Budget.Steps += payload.Length / BytesPerStep;
        var format = options.Has("ABSTTL") ? ExpiryFormat.UnixMilliseconds : ExpiryFormat.Milliseconds;
        var expiresAtMs = ttlMs == 0 ? 0 : format.Parse(txn, request, 2);
        var value = Decode(txn, payload);
        if (txn.IsPast(expiresAtMs))
        {
            txn.Delete(key);
            return Reply.Ok;
        }

        var old = txn.Read(key.Span);
        value.Form.Restore(txn, key, value, expiresAtMs);
        KeyCommands.NotifyIfRecreated(txn, key, old);
        txn.Notify(KeyspaceEventFlags.Generic, "restore", key);
        txn.NotifyOverwritten(key, old, txn.ReadRow(key.Span).Type);
        return Reply.Ok;
    }

    private static RdbValue Decode(Transaction txn, ReadOnlyMemory<byte> payload)
    {
        try
        {
            var value = RdbPayload.Read(payload, txn.Budget.RemainingReadBytes, txn);
            ValidateSizes(value);
            return value;
        }
        catch (RdbException e)
        {
            throw new CommandException($"ERR {e.Message}");
        }
    }

    private static void ValidateSizes(RdbValue value)
    {
        foreach (var element in value.Elements)
        {
            ArgumentLimits.ThrowIfValueTooLong(Math.Max(element.Name.Length, element.Value.Length));
        }

        if (value.Stream is not { } stream)
        {
            return;
        }

        foreach (var item in stream.Entries.SelectMany(entry => entry.Entry.FieldsAndValues))
        {
            ArgumentLimits.ThrowIfValueTooLong(item.Length);
        }

        var names = stream.Groups.SelectMany(
            group => group.Consumers.Select(consumer => consumer.Name).Append(group.Name));
        foreach (var name in names)
        {
            StreamArguments.ValidateName(name);
        }
    }
}
