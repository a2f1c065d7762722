using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A hash's fields, with their TTLs in the encoding of Redis or of Valkey.</summary>
internal sealed class HashForm : CollectionForm
{
    public override string AddCommand => "HSET";

    public override string LengthCommand => "HLEN";

    public override bool IsOrdered => false;

    internal override bool HasFeatures => true;

    public override ReadOnlyMemory<byte>[] GetAddArguments(in RdbElement element) => [element.Name, element.Value];

    internal override ValueSource Describe(RdbValue value) => Describe(value.Elements);

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => value.EarliestExpiryMs == 0
        ? RdbType.Hash
        : format.IsValkey ? RdbType.ValkeyHashWithExpiry : RdbType.HashWithExpiry;

    internal override long Write(RdbWriter output, byte type, ValueSource value)
    {
        if (type == RdbType.HashWithExpiry)
        {
            output.WriteInt64(value.EarliestExpiryMs);
        }

        return base.Write(output, type, value);
    }

    protected override void Fill(StoredCollection collection, RdbValue value)
    {
        var hash = new RedisHash(collection);
        var txn = hash.Transaction;

        // Fields with equal expiries are listed last added first, so adding them in reverse preserves their order.
        var expiring = value.Elements.Where(field => field.ExpiresAtMs > txn.UnixStartTimeMs).Reverse();
        foreach (var field in value.Elements.Where(field => field.ExpiresAtMs == 0).Concat(expiring))
        {
            hash.AddNew(field.Name, field.Value, txn.Catalog.Clock.ToClusterMs(field.ExpiresAtMs));
        }
    }

    // The stored count includes the fields that have expired.
    protected override ValueSource Describe(CollectionView collection, ClockSteps clock)
    {
        var fields = collection.Fields().Select(field => ToElement(field, clock));
        return collection.Metadata.NextFieldExpiryMs > 0
            ? Describe(fields)
            : new(this, collection.Metadata.Count, fields);
    }

    protected override void WriteElement(RdbWriter output, byte type, ValueSource value, in RdbElement element)
    {
        if (type == RdbType.HashWithExpiry)
        {
            // Redis puts the offset from the earliest expiry plus one before a field, or 0 for no TTL.
            output.WriteLength(element.ExpiresAtMs == 0 ? 0 : element.ExpiresAtMs - value.EarliestExpiryMs + 1);
        }

        output.WriteString(element.Name.Span);
        output.WriteString(element.Value.Span);
        if (type == RdbType.ValkeyHashWithExpiry)
        {
            output.WriteInt64(element.ExpiresAtMs == 0 ? -1 : element.ExpiresAtMs);
        }
    }

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [.. RedisHash.Find(txn, key)!.Fields().Select(field => ToElement(field, txn.Catalog.Clock))]);

    private static RdbElement ToElement(Row field, ClockSteps clock) =>
        new(field.Key, field.Value, ExpiresAtMs: clock.ToUnixMs(field.ExpiresAtMs));

    private ValueSource Describe(IEnumerable<RdbElement> fields)
    {
        var count = 0L;
        var earliestMs = 0L;
        foreach (var field in fields)
        {
            count++;
            if (field.ExpiresAtMs > 0 && (earliestMs == 0 || field.ExpiresAtMs < earliestMs))
            {
                earliestMs = field.ExpiresAtMs;
            }
        }

        return new(this, count, fields) { EarliestExpiryMs = earliestMs };
    }
}
