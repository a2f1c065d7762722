using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>The form of a type that is restored element by element, and written as their number and each one.</summary>
internal abstract class CollectionForm : RdbForm
{
    public override void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs)
    {
        var collection = StoredCollection.Create(txn, key, value.Kind, expiresAtMs);
        Fill(collection, value);

        // A stream can be empty, and a hash whose fields have all expired must still delete the key.
        collection.MarkModified();
        collection.Save();
    }

    internal override ValueSource Describe(StateView view, StateRow row) =>
        Describe(new CollectionView(view, row), view.Catalog.Clock);

    internal override long Write(RdbWriter output, byte type, ValueSource value)
    {
        output.WriteLength(value.Count);
        var count = 0L;
        foreach (var element in value.Elements)
        {
            count++;
            WriteElement(output, type, value, element);
        }

        return count;
    }

    /// <summary>Adds a value's elements to an empty collection.</summary>
    protected abstract void Fill(StoredCollection collection, RdbValue value);

    protected abstract ValueSource Describe(CollectionView collection, ClockSteps clock);

    protected virtual void WriteElement(RdbWriter output, byte type, ValueSource value, in RdbElement element) =>
        output.WriteString(element.Name.Span);
}
