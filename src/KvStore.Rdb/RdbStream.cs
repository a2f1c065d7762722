using System.Diagnostics.CodeAnalysis;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A whole stream in memory, as it is read from or written to RDB.</summary>
/// <param name="EntriesAdded">The number of entries ever added, or null if the encoding does not record it.</param>
/// <param name="Idempotency">The state of <c>XADD IDMP</c>, or null if there is none.</param>
[SuppressMessage("Naming", "CA1711", Justification = "Stream is the name of the Redis data type.")]
public sealed record RdbStream(
    List<(StreamId Id, StreamEntry Entry)> Entries,
    StreamId LastId,
    StreamId MaxDeletedId,
    long? EntriesAdded,
    List<RdbConsumerGroup> Groups,
    RdbIdempotency? Idempotency)
{
    private const int DeletedFlag = 1;
    private const int SameFieldsFlag = 2;
    private const int GroupOverheadBytes = 256; // The memory of an empty group, which is encoded in five bytes.

    /// <summary>Parses a stream.</summary>
    /// <param name="version">The encoding: 1 for Redis 5, 2 for 7.0, 3 for 7.2, 4 for 8.6 and 5 for 8.8.</param>
    /// <exception cref="RdbException">The stream is malformed or inconsistent.</exception>
    internal static RdbStream Read(RdbReader input, int version)
    {
        var entries = new List<(StreamId Id, StreamEntry Entry)>();
        for (var nodeCount = input.ReadLength(); nodeCount > 0; nodeCount--)
        {
            ReadNode(input, entries);
        }

        var length = input.ReadLength();
        var lastId = ReadId(input);
        var maxDeletedId = StreamId.Min;
        long? entriesAdded = null;
        if (version >= 2)
        {
            ReadId(input); // The first entry's ID.
            maxDeletedId = ReadId(input);
            entriesAdded = (long)input.ReadLength();
        }

        var groups = new List<RdbConsumerGroup>();
        for (var groupCount = input.ReadLength(); groupCount > 0; groupCount--)
        {
            groups.Add(ReadGroup(input, version));
        }

        var idempotency = version >= 4 ? ReadIdempotency(input) : null;

        // These checks come last, so that a file can be read on after an inconsistent stream.
        InvalidRdbValueException.ThrowIfBroken(
            length != (ulong)entries.Count || entriesAdded < entries.Count,
            "the stream's counters do not match its entries");
        InvalidRdbValueException.ThrowIfBroken(
            entries.Zip(entries.Skip(1)).Any(pair => pair.First.Id >= pair.Second.Id)
                || (entries.Count > 0 && entries[^1].Id > lastId),
            "the stream's IDs are out of order");
        InvalidRdbValueException.ThrowIfBroken(
            RdbValue.HasDuplicates(groups.Select(group => group.Name))
                || groups.Exists(group => RdbValue.HasDuplicates(group.Consumers.Select(consumer => consumer.Name))),
            "a group or consumer occurs twice");
        InvalidRdbValueException.ThrowIfBroken(idempotency is { IsValid: false }, "the state of XADD IDMP is invalid");
        return new RdbStream(entries, lastId, maxDeletedId, entriesAdded, groups, idempotency);
    }

    // A node is a master ID and a listpack. The listpack starts with a master entry, which counts the entries and lists
    // field names. Each entry stores its ID relative to the master ID, and omits its field names if they are the same.
    private static void ReadNode(RdbReader input, List<(StreamId Id, StreamEntry Entry)> entries)
    {
        var masterIdBytes = input.ReadString().Span;
        RdbException.ThrowIf(masterIdBytes.Length != StreamId.Bytes);
        var masterId = StreamId.Read(masterIdBytes);

        using var elements = CompactEncodings.ReadListPack(input).GetEnumerator();
        var liveCount = NextInteger();
        var deletedCount = NextInteger();
        var masterFields = NextStrings(NextInteger());
        NextInteger(); // The master entry's terminator.
        for (var remaining = liveCount + deletedCount; remaining > 0; remaining--)
        {
            var flags = NextInteger();
            var id = new StreamId(masterId.Ms + (ulong)NextInteger(), masterId.Sequence + (ulong)NextInteger());
            var fieldsAndValues = (flags & SameFieldsFlag) != 0
                ? masterFields.SelectMany(field => new[] { field, NextString() }).ToList()
                : NextStrings(2 * NextInteger());
            NextInteger(); // The entry's listpack element count, for backward traversal.

            // A long master field is stored once but expands in every entry.
            input.ChargeBytes(fieldsAndValues.Sum(item => (long)item.Length));
            if ((flags & DeletedFlag) == 0)
            {
                var items = fieldsAndValues.Select(UnsafeByteOperations.UnsafeWrap);
                entries.Add((id, new StreamEntry { FieldsAndValues = { items } }));
            }
        }

        ReadOnlyMemory<byte> NextString() => elements.MoveNext() ? elements.Current : throw new RdbException();

        long NextInteger() => long.TryParse(NextString().Span, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw new RdbException();

        List<ReadOnlyMemory<byte>> NextStrings(long count)
        {
            var strings = new List<ReadOnlyMemory<byte>>();
            for (; count > 0; count--)
            {
                strings.Add(NextString());
            }

            return strings;
        }
    }

    private static StreamId ReadId(RdbReader input) => new(input.ReadLength(), input.ReadLength());

    private static StreamId ReadRawId(RdbReader input) => StreamId.Read(input.Read(StreamId.Bytes).Span);

    private static RdbConsumerGroup ReadGroup(RdbReader input, int version)
    {
        input.ChargeBytes(GroupOverheadBytes);
        var name = input.ReadString();
        var state = new ConsumerGroupState
        {
            LastDeliveredId = ByteString.CopyFrom(ReadId(input).ToBytes()),
            EntriesRead = version >= 2 ? (long)input.ReadLength() : -1,
        };

        var pending = new Dictionary<StreamId, PendingEntry>();
        foreach (var id in input.ReadElements(ReadRawId))
        {
            var deliveryTimeMs = input.ReadInteger(sizeof(long));
            var deliveryCount = (long)input.ReadLength();
            pending[id] = new PendingEntry { DeliveryTimeMs = deliveryTimeMs, DeliveryCount = deliveryCount };
        }

        var consumers = input.ReadElements(input => ReadConsumer(input, version, pending)).ToList();
        if (version >= 5)
        {
            // The IDs of entries released by XNACK. They are already in the pending entries list, without an owner.
            for (var releasedCount = input.ReadLength(); releasedCount > 0; releasedCount--)
            {
                ReadRawId(input);
            }
        }

        return new RdbConsumerGroup(name, state, pending, consumers);
    }

    // Also sets the consumer as the owner of its entries in the group's pending entries list.
    private static (ReadOnlyMemory<byte> Name, ConsumerState State) ReadConsumer(
        RdbReader input, int version, Dictionary<StreamId, PendingEntry> pending)
    {
        var name = input.ReadString();
        var seenTimeMs = input.ReadInteger(sizeof(long));
        var activeTimeMs = Math.Max(0, version >= 3 ? input.ReadInteger(sizeof(long)) : seenTimeMs);

        var owner = UnsafeByteOperations.UnsafeWrap(name);
        for (var pendingCount = input.ReadLength(); pendingCount > 0; pendingCount--)
        {
            var entry = pending.GetValueOrDefault(ReadRawId(input)) ?? throw new RdbException();
            input.ChargeBytes(name.Length); // The name is encoded once, but stored with every entry.
            entry.Consumer = owner;
        }

        return (name, new ConsumerState { SeenTimeMs = seenTimeMs, ActiveTimeMs = activeTimeMs });
    }

    private static RdbIdempotency ReadIdempotency(RdbReader input)
    {
        var durationSeconds = (long)input.ReadLength();
        var maxSize = (long)input.ReadLength();
        var ids = new List<IdempotentId>();
        foreach (var producer in input.ReadStrings())
        {
            foreach (var id in input.ReadStrings())
            {
                input.ChargeBytes(2L * producer.Length); // The name is encoded once, but stored twice with every ID.
                ids.Add(new IdempotentId(producer, id, ReadId(input)));
            }
        }

        return new RdbIdempotency(durationSeconds, maxSize, ids, (long)input.ReadLength(), (long)input.ReadLength());
    }
}
