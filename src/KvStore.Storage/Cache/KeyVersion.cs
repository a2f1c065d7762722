namespace KvStore.Storage;

/// <summary>
/// An unapplied entry's write to a key, as in MVCC. The table holds the newest version, which links to the older ones.
/// It is the only copy outside the log, so it is never evicted.
/// </summary>
/// <param name="row">The write. Neither its key nor its value is copied.</param>
/// <param name="entry">The entry that writes the version.</param>
internal sealed class KeyVersion(in StateRow row, int hash, UnappliedEntry? entry) : CacheItem(row.Key, hash)
{
    /// <summary>The previous version. It is dropped once this one is applied.</summary>
    public volatile KeyVersion? Older;

    private readonly ReadOnlyMemory<byte> _value = row.Value;
    private readonly long _expiresAtMs = row.ExpiresAtMs;
    private readonly byte _type = (byte)row.Type;
    private readonly LogPosition _position = entry?.Position ?? default;
    private volatile UnappliedEntry? _unapplied = entry;

    public bool Exists { get; } = !row.IsDeleted;

    public ReadResult Row =>
        Exists ? new ReadResult(_value, _position, _expiresAtMs, (DataType)_type) : new ReadResult(null, _position);

    /// <summary>Whether this node has read the key, and should therefore keep it once it is applied.</summary>
    public bool WasRead { get; set; }

    /// <summary>Whether a later entry has written the key. Only the replication loop uses it.</summary>
    public bool IsSuperseded { get; set; }

    private bool IsHidden => _unapplied is { IsVisible: false };

    /// <summary>Returns the newest visible version from this one on, or null if there is none.</summary>
    public KeyVersion? FindVisible()
    {
        // The link is read first, because it is cut some time after the version has become visible.
        for (var version = this; version is not null;)
        {
            var older = version.Older;
            if (!version.IsHidden)
            {
                return version;
            }

            version = older;
        }

        return null;
    }

    /// <summary>Lets go of the entry and of the older versions, which no new reader can need.</summary>
    public void OnApplied()
    {
        _unapplied = null;
        Older = null;
    }
}
