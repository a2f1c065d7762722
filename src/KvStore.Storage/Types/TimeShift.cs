namespace KvStore.Storage;

/// <summary>Converts the times in another shard's rows to this shard's cluster time, so that TTLs are kept.</summary>
/// <remarks>
/// Some rows have a time in their name. A later deletion finds such a row only if the whole copy has the same shift.
/// </remarks>
/// <param name="shiftMs">See <see cref="SlotMove.TimeShiftMs"/>.</param>
public sealed class TimeShift(long shiftMs)
{
    /// <summary>Returns the converted rows, and leaves the given ones unchanged.</summary>
    public SlotRows Apply(SlotRows rows)
    {
        if (shiftMs == 0)
        {
            return rows;
        }

        var shifted = rows.Clone();
        foreach (var key in shifted.Keys.Where(key => !key.IsDeleted))
        {
            key.ExpiresAtMs = Shift(key.ExpiresAtMs);
            if (key.Type == ValueKind.Hash.Code)
            {
                ShiftHash(key);
            }
            else if (key.Type == ValueKind.Stream.Code)
            {
                ShiftStream(key);
            }
        }

        return shifted;
    }

    private void ShiftHash(MovedKey key)
    {
        var metadata = CollectionMetadata.Parser.ParseFrom(key.Value);
        metadata.NextFieldExpiryMs = Shift(metadata.NextFieldExpiryMs);
        key.Value = metadata.ToByteString();
        foreach (var element in key.Elements)
        {
            element.ExpiresAtMs = Shift(element.ExpiresAtMs);
            if (element.IsExpiryIndex)
            {
                element.Name = ShiftAt(element.Name, offset: 0);
            }
        }
    }

    // The IDs of the entries stay, because clients know them.
    private void ShiftStream(MovedKey key)
    {
        foreach (var element in key.Elements)
        {
            switch (element.Name[0])
            {
                case StreamRow.PendingByTimeTag:
                    var offset = element.Name.Length - StreamId.Bytes - sizeof(long);
                    element.Name = ShiftAt(element.Name, offset, flippedBits: long.MinValue);
                    break;
                case StreamRow.PendingTag when !element.IsDeleted:
                    var pending = PendingEntry.Parser.ParseFrom(element.Value);
                    pending.DeliveryTimeMs = Shift(pending.DeliveryTimeMs);
                    element.Value = pending.ToByteString();
                    break;
                case StreamRow.ConsumerTag when !element.IsDeleted:
                    var consumer = ConsumerState.Parser.ParseFrom(element.Value);
                    consumer.SeenTimeMs = Shift(consumer.SeenTimeMs);
                    consumer.ActiveTimeMs = Shift(consumer.ActiveTimeMs);
                    element.Value = consumer.ToByteString();
                    break;
                case StreamRow.IdempotentLookupTag or StreamRow.IdempotentEvictionTag when !element.IsDeleted:
                    element.Value = ShiftAt(element.Value, offset: 0);
                    break;
            }
        }
    }

    private ByteString ShiftAt(ByteString bytes, int offset, long flippedBits = 0)
    {
        var shifted = bytes.ToByteArray();
        var timeMs = BinaryPrimitives.ReadInt64BigEndian(shifted.AsSpan(offset)) ^ flippedBits;
        BinaryPrimitives.WriteInt64BigEndian(shifted.AsSpan(offset), Shift(timeMs) ^ flippedBits);
        return UnsafeByteOperations.UnsafeWrap(shifted);
    }

    private long Shift(long timeMs) => ClockSteps.Shift(timeMs, shiftMs);
}
