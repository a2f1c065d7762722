using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A string, which is one element.</summary>
internal sealed class StringForm : RdbForm
{
    public override string AddCommand => "SET";

    public override string LengthCommand => "STRLEN";

    public override void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs) =>
        txn.Put(key, value.Elements[0].Name, expiresAtMs);

    public override long GetLength(RdbValue value) => value.Elements[0].Name.Length;

    internal override ValueSource Describe(StateView view, StateRow row) =>
        new(this, Count: 1, [new RdbElement(view.WithWholeString(row).Value)]);

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => RdbType.String;

    internal override long Write(RdbWriter output, byte type, ValueSource value)
    {
        output.WriteString(value.Elements.Single().Name.Span);
        return 1;
    }

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [new RdbElement(txn.GetString(row).GetValueOrDefault())]);
}
