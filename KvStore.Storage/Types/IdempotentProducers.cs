using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// What producers call the entries that they add to a stream, so that one that is sent again is not added again. A name
/// is a row with the entry's id, and it has another row by its place among those of its producer: the oldest are
/// forgotten first.
/// </summary>
internal sealed class IdempotentProducers(RedisStream stream, Transaction txn)
{
    private const byte ByName = 4;
    private const byte ByPlace = 5;
    private const int ForgottenMax = 10; // At once, and more than come at once.
    private const int SecondsDefault = 100;
    private const int CountDefault = 100;
    private const int CountMax = 10_000; // As in Redis.

    private readonly StoredCollection _rows = stream.Collection;
    private readonly long _countMax = stream.Collection.Metadata.IdmpMaxSize is > 0 and var count
        ? count
        : CountDefault;
    private readonly long _beforeMs = txn.NowMs
        - (1_000L * (stream.Collection.Metadata.IdmpDurationSeconds is > 0 and var seconds ? seconds : SecondsDefault));

    /// <summary>The entry that a producer has named so; null when none is known.</summary>
    public StreamId? Find(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> name) =>
        _rows.Get([.. RowsOf(ByName, producer), .. name.Span]) is { } named && TimeOf(named) >= _beforeMs
            ? StreamId.Read(named.Span[sizeof(long)..])
            : null;

    /// <summary>Notes how a producer has named an entry.</summary>
    public void Add(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> name, StreamId id)
    {
        txn.RequireFormat(format: 1);
        var first = RowsOf(ByPlace, producer);
        var now = BigEndian(txn.NowMs);
        var end = ElementRow.GetUpperBound(first);
        var place = _rows
            .Between(first, end, isReverse: true, count: 1)
            .Select(row => PlaceOf(row.Element))
            .FirstOrDefault() + 1;
        _rows.PutRow([.. first, .. BigEndian(place)], (byte[])[.. now, .. name.Span]);
        _rows.PutRow([.. RowsOf(ByName, producer), .. name.Span], (byte[])[.. now, .. id.ToBytes()]);

        // Further back many may have stood that are deleted, which would take their time.
        var oldest = Math.Max(0, place - CountMax - ForgottenMax);
        Forget(_rows.Between([.. first, .. BigEndian(oldest)], end, count: ForgottenMax), place - _countMax);

        // The newest of another one too, who may never come again.
        var others = _rows.Between([ByPlace], first, isReverse: true, count: ForgottenMax).ToList();
        Forget(
            others.Count > 0 ? others : _rows.Between(end, [ByPlace + 1], isReverse: true, count: ForgottenMax),
            upToPlace: 0);
    }

    private void Forget(IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> rows, long upToPlace)
    {
        foreach (var (element, value) in rows.ToList()
            .TakeWhile(row => PlaceOf(row.Element) <= upToPlace || TimeOf(row.Value) < _beforeMs))
        {
            byte[] name = [ByName, .. element.Span[1..^sizeof(long)], .. value.Span[sizeof(long)..]];
            _rows.RemoveRow(element.Span);
            if (_rows.Get(name) is { } named && TimeOf(named) == TimeOf(value))
            {
                _rows.RemoveRow(name); // Else it stands for a newer entry.
            }
        }
    }

    private static byte[] RowsOf(byte kind, ReadOnlyMemory<byte> producer) =>
        // One producer may be called as another begins.
        [kind, (byte)(producer.Length >> 8), (byte)producer.Length, .. producer.Span];

    private static long PlaceOf(ReadOnlyMemory<byte> element) =>
        BinaryPrimitives.ReadInt64BigEndian(element.Span[^sizeof(long)..]);

    private static long TimeOf(ReadOnlyMemory<byte> value) => BinaryPrimitives.ReadInt64BigEndian(value.Span);

    private static byte[] BigEndian(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }
}
