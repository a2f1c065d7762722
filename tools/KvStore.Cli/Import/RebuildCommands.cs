using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>
/// Generates ordinary commands (<c>RPUSH</c>, <c>HSET</c>, ...) that rebuild a value. The importer uses them when the
/// value is too large for one <c>RESTORE</c>, or when the target does not know its RDB version.
/// </summary>
internal static class RebuildCommands
{
    private const int MaxArguments = 1_000;

    // The size at which a new command starts.
    private const int MaxBytes = 1 << 20;

    /// <summary>The reason reported for a key that <see cref="IsTooLarge"/>.</summary>
    public static string TooLargeReason { get; } =
        $"the value or one of its elements exceeds {Limits.MaxValueBytes} bytes";

    /// <summary>Whether the key can be neither restored from its payload nor rebuilt element by element.</summary>
    public static bool IsTooLarge(RdbKey key) =>
        key.Payload is null && (key.Value is null || key.Value.Elements.Exists(IsTooLarge));

    /// <summary>Returns commands that replace the key with the value. They do not set the key's own expiry.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>[]> Create(ReadOnlyMemory<byte> key, RdbValue value)
    {
        var commands = value.Stream is { } stream ? CreateForStream(key, stream) : CreateForElements(key, value);
        return commands.Prepend(Command("DEL", key));
    }

    private static bool IsTooLarge(RdbElement element) =>
        element.Name.Length > Limits.MaxValueBytes || element.Value.Length > Limits.MaxValueBytes;

    private static IEnumerable<ReadOnlyMemory<byte>[]> CreateForElements(ReadOnlyMemory<byte> key, RdbValue value)
    {
        var command = Encode(value.Form.AddCommand);
        var arguments = new List<ReadOnlyMemory<byte>>();
        var bytes = 0L;
        foreach (var element in value.Elements)
        {
            arguments.AddRange(value.Form.GetAddArguments(element));
            bytes += element.Name.Length + element.Value.Length;
            if (arguments.Count >= MaxArguments || bytes > MaxBytes)
            {
                yield return [command, key, .. arguments];
                arguments.Clear();
                bytes = 0;
            }
        }

        if (arguments.Count > 0)
        {
            yield return [command, key, .. arguments];
        }

        foreach (var field in value.Elements.Where(field => field.ExpiresAtMs > 0))
        {
            yield return Command("HPEXPIREAT", key, field.ExpiresAtMs, "FIELDS", 1, field.Name);
        }
    }

    private static IEnumerable<ReadOnlyMemory<byte>[]> CreateForStream(ReadOnlyMemory<byte> key, RdbStream stream)
    {
        // XCLAIM ignores an ID without an entry, so a pending entry that has been deleted needs a placeholder.
        var entryIds = stream.Entries.Select(entry => entry.Id).ToHashSet();
        var placeholderIds = stream.Groups
            .SelectMany(group => group.PendingEntries.Keys)
            .Where(id => !entryIds.Contains(id) && id > StreamId.Min && id <= stream.LastId)
            .ToHashSet();
        var placeholder = new StreamEntry { FieldsAndValues = { ByteString.Empty, ByteString.Empty } };
        var entries = stream.Entries.Concat(placeholderIds.Select(id => (Id: id, Entry: placeholder)));
        foreach (var (id, entry) in entries.OrderBy(entry => entry.Id))
        {
            yield return [Encode("XADD"), key, Encode(id), .. entry.FieldsAndValues.Select(item => item.Memory)];
        }

        // This precedes the groups, which cannot have read more entries than were added.
        var length = entryIds.Count + placeholderIds.Count;
        if (length > 0 && stream.EntriesAdded is { } added)
        {
            yield return Command("XSETID", key, stream.LastId, "ENTRIESADDED", Math.Max(added, length));
        }

        foreach (var group in stream.Groups)
        {
            var lastId = StreamId.Read(group.State.LastDeliveredId.Span);
            yield return Command(
                "XGROUP", "CREATE", key, group.Name, lastId, "MKSTREAM", "ENTRIESREAD", group.State.EntriesRead);

            foreach (var (consumer, _) in group.Consumers)
            {
                yield return Command("XGROUP", "CREATECONSUMER", key, group.Name, consumer);
            }

            foreach (var command in CreateForPendingEntries(key, group))
            {
                yield return command;
            }
        }

        if (placeholderIds.Count > 0)
        {
            // Those before the first entry are trimmed, which unlike XDEL leaves max-deleted-entry-id alone.
            foreach (var id in placeholderIds.Where(id => stream.Entries.Count > 0 && id > stream.Entries[0].Id))
            {
                yield return Command("XDEL", key, id);
            }

            yield return Command("XTRIM", key, "MAXLEN", stream.Entries.Count);
            yield return Command(
                "XSETID", key, stream.LastId, "ENTRIESADDED", stream.EntriesAdded ?? stream.Entries.Count);
        }

        if (stream is { Entries.Count: 0, Groups.Count: 0 })
        {
            // No other command creates a stream without using up an ID.
            yield return Command("XGROUP", "CREATE", key, "import", 0, "MKSTREAM");
            yield return Command("XGROUP", "DESTROY", key, "import");
        }

        yield return stream.MaxDeletedId == StreamId.Min
            ? Command("XSETID", key, stream.LastId)
            : Command("XSETID", key, stream.LastId, "MAXDELETEDID", stream.MaxDeletedId);
        if (stream.Idempotency is not { } idempotency)
        {
            yield break;
        }

        yield return Command(
            "XCFGSET", key, "IDMP-DURATION", idempotency.DurationSeconds, "IDMP-MAXSIZE", idempotency.MaxSize);

        // XIDMPRECORD refuses an ID whose entry has been deleted.
        foreach (var id in idempotency.Ids.Where(id => entryIds.Contains(id.EntryId)))
        {
            yield return Command("XIDMPRECORD", key, id.Producer, id.Id, id.EntryId);
        }
    }

    // Only a consumer can claim an entry, so one that XNACK has released is claimed and released again. A server that
    // lacks XNACK rejects the key, but keeps the entry pending.
    private static IEnumerable<ReadOnlyMemory<byte>[]> CreateForPendingEntries(
        ReadOnlyMemory<byte> key, RdbConsumerGroup group)
    {
        var standIn = group.Consumers is [var first, ..] ? first.Name : Encode("import");
        var hasUnnamedConsumer = group.Consumers.Exists(consumer => consumer.Name.IsEmpty);
        foreach (var (id, pending) in group.PendingEntries)
        {
            var isReleased = pending.Consumer.IsEmpty && !hasUnnamedConsumer;
            yield return Command(
                "XCLAIM", key, group.Name, isReleased ? standIn : pending.Consumer.Memory, 0, id,
                "TIME", pending.DeliveryTimeMs, "RETRYCOUNT", pending.DeliveryCount, "FORCE", "JUSTID");
            if (isReleased)
            {
                yield return Command("XNACK", key, group.Name, "FAIL", "IDS", 1, id);
            }
        }

        if (group is { Consumers.Count: 0, PendingEntries.Count: > 0 })
        {
            yield return Command("XGROUP", "DELCONSUMER", key, group.Name, standIn);
        }
    }

    private static ReadOnlyMemory<byte>[] Command(params object[] arguments) => Array.ConvertAll(arguments, Encode);

    // Anything other than a ReadOnlyMemory<byte> is formatted as text.
    private static ReadOnlyMemory<byte> Encode(object argument) => argument is ReadOnlyMemory<byte> bytes
        ? bytes
        : Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{argument}"));
}
