using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>Consumers who share a stream, and what they were given.</summary>
internal sealed record RdbConsumerGroup(
    ReadOnlyMemory<byte> Name, ConsumerGroupState State, Dictionary<StreamId, PendingEntry> PendingEntries,
    List<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers);

/// <summary>What a stream consists of.</summary>
/// <param name="EntriesAdded">How many entries it ever had; null when the form does not say.</param>
internal sealed record RdbStream(
    List<(StreamId Id, StreamEntry Entry)> Entries,
    StreamId LastId,
    StreamId MaxDeletedId,
    long? EntriesAdded,
    List<RdbConsumerGroup> Groups)
{
    private const int IsDeleted = 1;
    private const int HasFieldsOfFirst = 2;

    /// <param name="version">1 is that of Redis 5, 2 of 7.0, 3 of 7.2, 4 of 8.6, and 5 of 8.8.</param>
    public static RdbStream Read(RdbReader input, int version)
    {
        var entries = new List<(StreamId Id, StreamEntry Entry)>();
        for (var packs = input.ReadLength(); packs > 0; packs--)
        {
            entries.AddRange(ReadPack(input));
        }

        RdbException.ThrowIf(
            input.ReadLength() != (ulong)entries.Count
                || entries.Zip(entries.Skip(1)).Any(pair => pair.First.Id >= pair.Second.Id));
        var lastId = ReadId(input);
        var deletedId = StreamId.Min;
        var added = (long?)null;
        if (version > 1)
        {
            ReadId(input); // The first.
            deletedId = ReadId(input);
            added = (long)input.ReadLength();
        }

        RdbException.ThrowIf((entries.Count > 0 && entries[^1].Id > lastId) || added < entries.Count);
        var groups = new List<RdbConsumerGroup>();
        for (var left = input.ReadLength(); left > 0; left--)
        {
            groups.Add(ReadGroup(input, version));
        }

        if (version > 3)
        {
            SkipProducers(input);
        }

        return new RdbStream(entries, lastId, deletedId, added, groups);
    }

    // The first element counts the entries and names some fields, which most entries have, and then do not name again.
    private static IEnumerable<(StreamId Id, StreamEntry Entry)> ReadPack(RdbReader input)
    {
        var key = input.ReadString().Span;
        RdbException.ThrowIf(key.Length != StreamId.Bytes);
        var first = StreamId.Read(key);
        using var parts = CompactEncodings.ReadListPack(input).GetEnumerator();
        var count = Number() + Number();
        var fields = Take(Number());
        Number(); // The end of the first element.
        for (; count > 0; count--)
        {
            var flags = Number();
            var id = new StreamId(first.Ms + (ulong)Number(), first.Sequence + (ulong)Number());
            var all = (flags & HasFieldsOfFirst) != 0
                ? fields.SelectMany(field => new[] { field, Next() }).ToList()
                : Take(2 * Number());
            Number(); // How many elements it has, for those who come from behind.
            input.ChargeBytes(all.Sum(part => (long)part.Length)); // One long name may be that of many fields.
            if ((flags & IsDeleted) == 0)
            {
                yield return (
                    id, new StreamEntry { FieldsAndValues = { all.Select(UnsafeByteOperations.UnsafeWrap) } });
            }
        }

        ReadOnlyMemory<byte> Next() => parts.MoveNext() ? parts.Current : throw new RdbException();

        long Number() =>
            long.TryParse(Next().Span, CultureInfo.InvariantCulture, out var number)
                ? number
                : throw new RdbException();

        List<ReadOnlyMemory<byte>> Take(long count)
        {
            var taken = new List<ReadOnlyMemory<byte>>();
            for (; count > 0; count--)
            {
                taken.Add(Next());
            }

            return taken;
        }
    }

    private static StreamId ReadId(RdbReader input) => new(input.ReadLength(), input.ReadLength());

    private static RdbConsumerGroup ReadGroup(RdbReader input, int version)
    {
        var name = input.ReadString();
        var lastId = ReadId(input);
        var state = new ConsumerGroupState
        {
            LastDeliveredId = ByteString.CopyFrom(lastId.ToBytes()),
            EntriesRead = version > 1 ? (long)input.ReadLength() : -1
        };
        var given = new Dictionary<StreamId, PendingEntry>();
        for (var left = input.ReadLength(); left > 0; left--)
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            var id = StreamId.Read(input.Read(StreamId.Bytes).Span);
            var givenMs = input.ReadInteger(sizeof(long));
            given[id] = new PendingEntry { DeliveryTimeMs = givenMs, DeliveryCount = (long)input.ReadLength() };
        }

        var consumers = new List<(ReadOnlyMemory<byte> Name, ConsumerState State)>();
        for (var left = input.ReadLength(); left > 0; left--)
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            var consumerName = input.ReadString();
            var seenMs = input.ReadInteger(sizeof(long));
            var activeMs = version > 2 ? Math.Max(0, input.ReadInteger(sizeof(long))) : seenMs;
            consumers.Add((consumerName, new ConsumerState { SeenTimeMs = seenMs, ActiveTimeMs = activeMs }));
            var consumer = UnsafeByteOperations.UnsafeWrap(consumerName);
            for (var own = input.ReadLength(); own > 0; own--)
            {
                RdbException.ThrowIf(!given.TryGetValue(StreamId.Read(input.Read(StreamId.Bytes).Span), out var entry));
                entry!.Consumer = consumer;
            }
        }

        for (var free = version > 4 ? input.ReadLength() : 0; free > 0; free--)
        {
            input.Read(StreamId.Bytes); // Entries that their consumers have given back.
        }

        return new RdbConsumerGroup(name, state, given, consumers);
    }

    // What Redis knows of producers that name their entries, to add none twice.
    private static void SkipProducers(RdbReader input)
    {
        input.ReadLength(); // For how long it remembers them,
        input.ReadLength(); // and how many.
        for (var producers = input.ReadLength(); producers > 0; producers--)
        {
            input.ReadString();
            for (var entries = input.ReadLength(); entries > 0; entries--)
            {
                input.ReadString();
                ReadId(input);
            }
        }

        input.ReadLength(); // How many there were,
        input.ReadLength(); // and how many came twice.
    }
}
