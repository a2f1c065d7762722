using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>Consumers who share a stream, and what they were given.</summary>
internal sealed record RdbGroup(
    ReadOnlyMemory<byte> Name, StreamGroup State, Dictionary<StreamId, PendingEntry> Given,
    List<(ReadOnlyMemory<byte> Name, StreamConsumer State)> Consumers);

/// <summary>What a stream consists of.</summary>
/// <param name="Added">How many entries it ever had; null when the form does not say.</param>
internal sealed record RdbStream(
    List<(StreamId Id, StreamEntry Entry)> Entries, StreamId LastId, StreamId DeletedId, long? Added, List<RdbGroup> Groups)
{
    private const int IsDeleted = 1;
    private const int HasFieldsOfFirst = 2;

    /// <param name="version">1 is that of Redis 5, 2 of 7.0, 3 of 7.2, 4 of 8.6, and 5 of 8.8.</param>
    public static RdbStream Read(RdbInput input, int version)
    {
        var entries = new List<(StreamId Id, StreamEntry Entry)>();
        for (var packs = input.ReadLength(); packs > 0; packs--)
        {
            entries.AddRange(ReadPack(input));
        }

        RdbException.ThrowIf(
            input.ReadLength() != (ulong)entries.Count || entries.Zip(entries.Skip(1)).Any(pair => pair.First.Id >= pair.Second.Id));
        var (lastId, deletedId, added) = (ReadId(input), StreamId.Min, (long?)null);
        if (version > 1)
        {
            ReadId(input); // The first.
            (deletedId, added) = (ReadId(input), (long)input.ReadLength());
        }

        RdbException.ThrowIf((entries.Count > 0 && entries[^1].Id > lastId) || added < entries.Count);
        var groups = new List<RdbGroup>();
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
    private static IEnumerable<(StreamId Id, StreamEntry Entry)> ReadPack(RdbInput input)
    {
        var key = input.ReadString().Span;
        RdbException.ThrowIf(key.Length != StreamId.Bytes);
        var first = StreamId.Read(key);
        using var parts = Packed.ReadListPack(input).GetEnumerator();
        var count = Number() + Number();
        var fields = Take(Number());
        Number(); // The end of the first element.
        for (; count > 0; count--)
        {
            var flags = Number();
            var id = new StreamId(first.Ms + (ulong)Number(), first.Number + (ulong)Number());
            var all = (flags & HasFieldsOfFirst) != 0
                ? fields.SelectMany(field => new[] { field, Next() }).ToList()
                : Take(2 * Number());
            Number(); // How many elements it has, for those who come from behind.
            input.Spend(all.Sum(part => (long)part.Length)); // One long name may be that of many fields.
            if ((flags & IsDeleted) == 0)
            {
                yield return (id, new StreamEntry { Parts = { all.Select(UnsafeByteOperations.UnsafeWrap) } });
            }
        }

        ReadOnlyMemory<byte> Next() => parts.MoveNext() ? parts.Current : throw new RdbException();

        long Number() => long.TryParse(Next().Span, CultureInfo.InvariantCulture, out var number) ? number : throw new RdbException();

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

    private static StreamId ReadId(RdbInput input) => new(input.ReadLength(), input.ReadLength());

    private static RdbGroup ReadGroup(RdbInput input, int version)
    {
        var (name, lastId) = (input.ReadString(), ReadId(input));
        var state = new StreamGroup { LastId = ByteString.CopyFrom(lastId.ToBytes()), Read = version > 1 ? (long)input.ReadLength() : -1 };
        var given = new Dictionary<StreamId, PendingEntry>();
        for (var left = input.ReadLength(); left > 0; left--)
        {
            input.Spend(RdbInput.ElementBytes);
            var (id, givenMs) = (StreamId.Read(input.Read(StreamId.Bytes).Span), input.ReadNumber(sizeof(long)));
            given[id] = new PendingEntry { GivenMs = givenMs, TimesGiven = (long)input.ReadLength() };
        }

        var consumers = new List<(ReadOnlyMemory<byte> Name, StreamConsumer State)>();
        for (var left = input.ReadLength(); left > 0; left--)
        {
            input.Spend(RdbInput.ElementBytes);
            var (consumerName, seenMs) = (input.ReadString(), input.ReadNumber(sizeof(long)));
            var activeMs = version > 2 ? Math.Max(0, input.ReadNumber(sizeof(long))) : seenMs;
            consumers.Add((consumerName, new StreamConsumer { SeenMs = seenMs, ActiveMs = activeMs }));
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

        return new RdbGroup(name, state, given, consumers);
    }

    // What Redis knows of producers that name their entries, to add none twice.
    private static void SkipProducers(RdbInput input)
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
