namespace KvStore.Storage;

/// <summary>
/// An <i>ordinary</i> log entry, read in place from its encoding. Such an entry only writes and deletes the rows of
/// clients' keys, so a node has nothing to do for it but to store them. Nearly all entries are ordinary.
/// </summary>
internal struct EncodedEntry
{
    // The wire types of protobuf.
    private const int Varint = 0;
    private const int Fixed64 = 1;
    private const int LengthDelimited = 2;

    /// <inheritdoc cref="Entry.Index"/>
    public long Index { get; private set; }

    /// <summary>The entry's rows, or null if it has only <see cref="InlineRow"/>.</summary>
    public RowBlock? Block { get; private set; }

    public StateRow InlineRow { get; private set; }

    /// <inheritdoc cref="Entry.Replaced"/>
    public ReadOnlyMemory<byte> Replaced { get; private set; }

    /// <inheritdoc cref="Entry.ReplacedBytes"/>
    public long ReplacedBytes { get; private set; }

    /// <inheritdoc cref="Entry.ReplacedSizes"/>
    public ReadOnlyMemory<byte> ReplacedSizes { get; private set; }

    /// <inheritdoc cref="Entry.EvictedKeyCount"/>
    public int EvictedKeyCount { get; private set; }

    /// <inheritdoc cref="Entry.CreatedElements"/>
    public ulong CreatedElements { get; private set; }

    public bool HasEvents { get; private set; }

    /// <summary>Reads the first entry of an encoded <see cref="EntryBatch"/>, and removes it from there.</summary>
    /// <returns>False if the entry is not ordinary.</returns>
    public static bool TryRead(ref ReadOnlyMemory<byte> batch, out EncodedEntry entry)
    {
        entry = default;
        var bytes = batch.Span;
        var position = 1; // After the tag of the batch's only field.
        var end = (int)ReadVarint(bytes, ref position) + position;
        ReadOnlyMemory<byte> key = default, value = default;
        var (expiresAtMs, type, isDelete, isExpiration) = (0L, DataType.String, false, false);
        while (position < end)
        {
            var tag = (int)ReadVarint(bytes, ref position);
            var number = (tag & 7) == Fixed64 ? sizeof(long) : ReadVarint(bytes, ref position);
            var (start, length) = (position, (tag & 7) is Fixed64 or LengthDelimited ? (int)number : 0);
            position += length;
            switch (tag)
            {
                case (Entry.IndexFieldNumber << 3) | Varint:
                    entry.Index = number;
                    break;
                case (Entry.KeyFieldNumber << 3) | LengthDelimited:
                    key = batch.Slice(start, length);
                    break;
                case (Entry.ValueFieldNumber << 3) | LengthDelimited:
                    value = batch.Slice(start, length);
                    break;
                case (Entry.IsDeleteFieldNumber << 3) | Varint:
                    isDelete = number != 0;
                    break;
                case (Entry.IsExpirationFieldNumber << 3) | Varint:
                    isExpiration = number != 0;
                    break;
                case (Entry.ExpiresAtMsFieldNumber << 3) | Varint:
                    expiresAtMs = number;
                    break;
                case (Entry.TypeFieldNumber << 3) | Varint:
                    type = (DataType)number;
                    break;
                case (Entry.PackedRowsFieldNumber << 3) | LengthDelimited:
                    entry.Block = new RowBlock(batch.Slice(start, length));
                    break;
                case (Entry.ReplacedFieldNumber << 3) | LengthDelimited:
                    entry.Replaced = batch.Slice(start, length);
                    break;
                case (Entry.ReplacedBytesFieldNumber << 3) | Varint:
                    entry.ReplacedBytes = number;
                    break;
                case (Entry.ReplacedSizesFieldNumber << 3) | LengthDelimited:
                    entry.ReplacedSizes = batch.Slice(start, length);
                    break;
                case (Entry.EvictedKeyCountFieldNumber << 3) | Varint:
                    entry.EvictedKeyCount = (int)number;
                    break;
                case (Entry.CreatedElementsFieldNumber << 3) | Varint:
                    entry.CreatedElements = (ulong)number;
                    break;
                case (Entry.EventsFieldNumber << 3) | LengthDelimited:
                    entry.HasEvents = true;
                    break;
                case (Entry.TermFieldNumber << 3) | Varint:
                case (Entry.SlotChangeFieldNumber << 3) | Varint:
                case (Entry.WriteQuorumFieldNumber << 3) | Varint:
                case (Entry.TimeMsFieldNumber << 3) | Varint:
                case (Entry.FingerprintFieldNumber << 3) | Fixed64:
                case (Entry.KeyOrderFieldNumber << 3) | LengthDelimited:
                case (Entry.ReceiptFieldNumber << 3) | LengthDelimited:
                    break;
                default:
                    return false;
            }
        }

        batch = batch[end..];
        if (entry.Block is { } block)
        {
            // The reserved collections precede all others.
            return (block.KeyCount == 0 || !entry.Replaced.IsEmpty)
                && (block.KeyCount == block.Count || !ElementRow.IsReservedKey(block.GetKey(block.KeyCount)));
        }

        entry.InlineRow = isDelete || isExpiration
            ? StateRow.Deletion(key, isExpiration) with { Index = entry.Index }
            : new StateRow(key, entry.Index, value, expiresAtMs, type);
        return !entry.Replaced.IsEmpty && !ElementRow.IsElementKey(key.Span);
    }

    /// <summary>Removes the first entry, ordinary or not, from an encoded <see cref="EntryBatch"/>.</summary>
    /// <returns>The entry's <see cref="Entry.Receipt"/>, which may be empty.</returns>
    /// <param name="fragment">The entry's <see cref="Entry.Fragment"/>, if it has that and a receipt.</param>
    public static ReadOnlySpan<byte> ReadReceipt(
        scoped ref ReadOnlySpan<byte> batch, out int writeQuorum, out Fragment? fragment)
    {
        var position = 1;
        var end = (int)ReadVarint(batch, ref position) + position;
        ReadOnlySpan<byte> receipt = default;
        ReadOnlySpan<byte> encodedFragment = default;
        writeQuorum = 0;
        while (position < end)
        {
            var tag = (int)ReadVarint(batch, ref position);
            var number = (tag & 7) == Fixed64 ? sizeof(long) : (int)ReadVarint(batch, ref position);
            if (tag == ((Entry.ReceiptFieldNumber << 3) | LengthDelimited))
            {
                receipt = batch.Slice(position, number);
            }
            else if (tag == ((Entry.FragmentFieldNumber << 3) | LengthDelimited))
            {
                encodedFragment = batch.Slice(position, number);
            }
            else if (tag == ((Entry.WriteQuorumFieldNumber << 3) | Varint))
            {
                writeQuorum = number;
            }

            position += (tag & 7) is Fixed64 or LengthDelimited ? number : 0;
        }

        fragment = receipt.IsEmpty || encodedFragment.IsEmpty ? null : Fragment.Parser.ParseFrom(encodedFragment);
        batch = batch[end..];
        return receipt;
    }

    private static long ReadVarint(ReadOnlySpan<byte> bytes, ref int position)
    {
        var number = 0L;
        for (var shift = 0; ; shift += 7)
        {
            var next = bytes[position++];
            number |= (long)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                return number;
            }
        }
    }
}
