using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// One version of a key in memory, as in MVCC. The table holds the newest version, which links to the older ones.
/// The version of an unapplied entry is the only copy outside the log, so it is never evicted. An applied version is a
/// cached row of the state machine.
/// </summary>
/// <param name="key">The key. Neither it nor the value is copied.</param>
/// <param name="unapplied">The entry that writes the version, or null if it is applied.</param>
internal sealed class KeyVersion(ReadOnlyMemory<byte> key, int hash, in ReadResult row, UnappliedEntry? unapplied)
    : CacheItem(key, hash)
{
    public volatile KeyVersion? Older;

    // This object, the header of its array, and its share of the table's slots.
    private const int OverheadBytes = 96 + 24 + 40;

    private const int MaxFramingBytes = 48; // What a SET request has besides its key and value.

    private readonly long _expiresAtMs = row.ExpiresAtMs;
    private readonly byte _type = (byte)row.Type;
    private volatile UnappliedEntry? _unapplied = unapplied;

    public LogPosition Position { get; } = row.Position;

    public bool Exists { get; } = row.Value is not null;

    public ReadOnlyMemory<byte> Value { get; } = row.Value ?? default;

    public ReadResult Row => Exists
        ? new ReadResult(Value, Position, _expiresAtMs, (DataType)_type)
        : new ReadResult(null, Position);

    public bool IsHidden => _unapplied is { IsVisible: false };

    /// <summary>Whether this node has read the key, and should therefore keep it once it is applied.</summary>
    public bool WasRead { get; set; }

    /// <summary>Whether this version counts toward the budget. If so, it is applied.</summary>
    public bool IsCharged { get; set; }

    /// <summary>Whether a later entry has written the key. Only the replication loop uses it.</summary>
    public bool IsSuperseded { get; set; }

    /// <summary>
    /// Whether the key and the value are in one array with little else, so that no copy need be cached.
    /// </summary>
    public bool IsCompact => MemoryMarshal.TryGetArray(Key, out var key)
        && MemoryMarshal.TryGetArray(Value, out var value)
        && key.Array == value.Array
        && key.Array!.Length <= key.Count + value.Count + MaxFramingBytes;

    public int Bytes => OverheadBytes + Key.Length + Value.Length;

    /// <summary>Creates an applied version in one array of its own, so that it keeps no larger buffer alive.</summary>
    public static KeyVersion CreateCached(ReadOnlySpan<byte> key, int hash, in ReadResult row)
    {
        byte[] bytes = [.. key, .. row.Value.GetValueOrDefault().Span];
        var copy = row.Value is null ? row : row with { Value = bytes.AsMemory(key.Length) };
        return new KeyVersion(bytes.AsMemory(0, key.Length), hash, copy, null) { IsCharged = true, WasRead = true };
    }

    /// <summary>Lets go of the entry and of the older versions, which no new reader can need.</summary>
    public void OnApplied()
    {
        _unapplied = null;
        Older = null;
    }

    public override bool Sweep(CacheTable table, long wantedBytes)
    {
        if (IsCharged && !IsReferenced && Remove(table))
        {
            table.Counters.AddEvictions(1);
        }

        IsReferenced = false;
        return true;
    }

    /// <summary>Removes this version from the table, unless a newer one has replaced it.</summary>
    public bool Remove(CacheTable table)
    {
        var isRemoved = table.Remove(this);
        if (isRemoved && IsCharged)
        {
            table.Charge(-Bytes);
        }

        return isRemoved;
    }
}
