using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A set's members.</summary>
internal sealed class SetForm : CollectionForm
{
    public override string AddCommand => "SADD";

    public override string LengthCommand => "SCARD";

    public override bool IsOrdered => false;

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => RdbType.Set;

    protected override void Fill(StoredCollection collection, RdbValue value)
    {
        var set = new RedisSet(collection);
        value.Elements.ForEach(member => set.AddNew(member.Name));
    }

    protected override ValueSource Describe(CollectionView collection, ClockSteps clock) =>
        new(this, collection.Metadata.Count, collection.SetMembers().Select(member => new RdbElement(member)));

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [.. RedisSet.Find(txn, key)!.Enumerate().Select(member => new RdbElement(member))]);
}
