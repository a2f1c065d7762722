using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A few consecutive element rows of a collection, found by rank, for the oracle to check.</summary>
/// <param name="Id">The collection's ID.</param>
/// <param name="Rank">How many rows the scan has skipped, counted from its own end of the collection.</param>
/// <param name="Rows">The names and values of the rows, in hexadecimal.</param>
/// <param name="RowCount">The number of all rows in the collection.</param>
internal sealed record ElementRead(
    ReadOnlyMemory<byte> Id, bool IsReverse, int Rank, List<KeyValuePair<string, string>> Rows, long RowCount)
{
    public const int MaxRows = 8;

    /// <summary>Reads from the collection under a key. Returns null if the key holds none.</summary>
    /// <param name="choice">A non-negative number that determines the direction and the rank.</param>
    public static ElementRead? Execute(Transaction txn, ReadResult read, int choice)
    {
        if (read.Value is null || read.Type == DataType.String)
        {
            return null;
        }

        var collection = StoredCollection.Open(txn, key: default, read);
        var isReverse = choice % 2 == 0;
        var rank = (int)(choice / 2 % (collection.Count + 1));
        var rows = collection.Rows.Scan(KeyRange.All, isReverse, rank, MaxRows)
            .Select(row => KeyValuePair.Create(Convert.ToHexString(row.Key.Span), Convert.ToHexString(row.Value.Span)))
            .ToList();
        var rowCount = collection.Rows.Count(KeyRange.All);
        return new ElementRead(collection.Metadata.Id.Memory, isReverse, rank, rows, rowCount);
    }

    /// <summary>Returns whether the read would have had the same result in a state.</summary>
    public bool Matches(ExpectedState state)
    {
        var elements = state.GetElements(Id.Span);
        var expected = (IsReverse ? elements.Reverse() : elements).Skip(Rank).Take(MaxRows);
        return RowCount == elements.Count && Rows.SequenceEqual(expected);
    }
}
