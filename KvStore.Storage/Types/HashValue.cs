using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>A hash in a transaction: each field is a row with its value, which may have an end of its own.</summary>
internal sealed class HashValue(Transaction keys, ReadOnlyMemory<byte> key, Collection rows)
{
    /// <summary>The rows that it stands in.</summary>
    public Collection Rows => rows;

    /// <summary>How many fields it has, without those that have ended.</summary>
    public long Count => rows.Count - CountEnded();

    /// <inheritdoc cref="Collection.Find"/>
    public static HashValue? Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        Collection.Find(keys, key, ValueKind.Hash) is { } rows ? new HashValue(keys, key, rows) : null;

    /// <inheritdoc cref="Collection.FindOrMake"/>
    public static HashValue FindOrMake(Transaction keys, ReadOnlyMemory<byte> key) =>
        new(keys, key, Collection.FindOrMake(keys, key, ValueKind.Hash));

    /// <summary>Its fields, in the order of their bytes, and when each ends; 0 for never.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Field, ReadOnlyMemory<byte> Value, long EndsAtMs)> Fields() =>
        rows.Rows().Select(static row => (ElementRow.ElementOf(row.Key), row.Value, row.ExpiresAtMs));

    /// <returns>Null when it is not there.</returns>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> field) => rows.Get(field);

    /// <summary>When a field ends; 0 for never, and when it is not there.</summary>
    public long EndOf(ReadOnlySpan<byte> field) => rows.Get(field) is null ? 0 : rows.EndOf(field);

    /// <param name="endsAtMs">0 for never.</param>
    /// <returns>Whether it is new.</returns>
    public bool Put(ReadOnlySpan<byte> field, ReadOnlyMemory<byte> value, long endsAtMs = 0)
    {
        PutEnd(field, endsAtMs);
        return rows.Put(field, value, endsAtMs);
    }

    /// <returns>Whether it was there.</returns>
    public bool Remove(ReadOnlySpan<byte> field)
    {
        if (rows.Get(field) is null)
        {
            return false;
        }

        PutEnd(field, 0);
        return rows.Remove(field);
    }

    private void PutEnd(ReadOnlySpan<byte> field, long endsAtMs)
    {
        var head = rows.Head;
        if (!head.EndsId.IsEmpty && rows.EndOf(field) is > 0 and var oldMs)
        {
            keys.DeleteRow(FieldEndRow.KeyOf(head.EndsId.Span, oldMs, field));
        }

        if (endsAtMs > 0)
        {
            keys.Require(format: 1);
            head.EndsId = head.EndsId.IsEmpty ? keys.MakeId() : head.EndsId;
            head.NextEndMs = head.NextEndMs == 0 ? endsAtMs : Math.Min(endsAtMs, head.NextEndMs);
            keys.PutRow(FieldEndRow.KeyOf(head.EndsId.Span, endsAtMs, field), default, ValueKind.String);
        }
    }

    // They are deleted soon, and there are few at a time.
    private long CountEnded() => rows.Head.NextEndMs is > 0 and var nextMs && nextMs <= keys.NowMs
        ? keys.Scan(key.Span, FieldEndRow.EndedBy(rows.Head.EndsId.Span, nextMs, keys.NowMs)).LongCount()
        : 0;
}
