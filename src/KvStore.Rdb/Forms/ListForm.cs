using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A list, from its head.</summary>
internal sealed class ListForm : CollectionForm
{
    public override string AddCommand => "RPUSH";

    public override string LengthCommand => "LLEN";

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => RdbType.List;

    protected override void Fill(StoredCollection collection, RdbValue value)
    {
        var list = new RedisList(collection);
        value.Elements.ForEach(element => list.Push(element.Name, isLeft: false));
    }

    protected override ValueSource Describe(CollectionView collection, ClockSteps clock) =>
        new(this, collection.Metadata.Count, collection.ListElements().Select(element => new RdbElement(element)));

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [.. CollectionElements.Enumerate(txn, key).Select(element => new RdbElement(element))]);
}
