using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A sorted set's members, with their scores as text.</summary>
internal sealed class SortedSetForm : CollectionForm
{
    public override string AddCommand => "ZADD";

    public override string LengthCommand => "ZCARD";

    public override bool IsOrdered => false;

    public override ReadOnlyMemory<byte>[] GetAddArguments(in RdbElement element) =>
        [Encoding.ASCII.GetBytes(Score.Format(element.Score)), element.Name];

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => RdbType.SortedSet;

    protected override void Fill(StoredCollection collection, RdbValue value)
    {
        var sortedSet = new RedisSortedSet(collection);
        value.Elements.ForEach(member => sortedSet.Put(member.Name.Span, member.Score, oldScore: null));
    }

    protected override ValueSource Describe(CollectionView collection, ClockSteps clock) =>
        new(this, collection.Metadata.Count, collection.ScoredMembers().Select(ToElement));

    protected override void WriteElement(RdbWriter output, byte type, ValueSource value, in RdbElement element)
    {
        output.WriteString(element.Name.Span);
        if (double.IsInfinity(element.Score))
        {
            output.WriteByte(element.Score > 0 ? RdbValue.PositiveInfinityScore : RdbValue.NegativeInfinityScore);
        }
        else
        {
            // A score has a one-byte length. That equals the string encoding, because the text is under 64 bytes.
            output.WriteString(Encoding.ASCII.GetBytes(Score.Format(element.Score)));
        }
    }

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [.. RedisSortedSet.Find(txn, key)!.Members().Select(ToElement)]);

    private static RdbElement ToElement(ScoredMember scored) => new(scored.Member, Score: scored.Score);
}
