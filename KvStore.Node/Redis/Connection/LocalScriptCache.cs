namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that clients gave to this node when it could not log them: on a follower, or with <c>EVAL_RO</c>. Like
/// Redis's script cache, it is kept in memory only. Thread-safe.
/// </summary>
internal sealed class LocalScriptCache
{
    /// <summary>The size at which a script cache is cleared. Clients resend a script after <c>NOSCRIPT</c>.</summary>
    public const int MaxTotalBytes = 16 << 20;

    /// <summary>The least that a script counts for, which limits a cache to 1,024 scripts.</summary>
    public const int MinChargedBytes = 16 << 10;

    private readonly ConcurrentDictionary<string, byte[]> _sources = new(StringComparer.OrdinalIgnoreCase);
    private readonly Lock _writeLock = new();
    private long _chargedBytes;

    /// <summary>Returns the source of a script, or null if it is not cached.</summary>
    /// <param name="sha1">The hexadecimal SHA-1 of the source, in either case.</param>
    public ReadOnlyMemory<byte>? Find(string sha1) =>
        _sources.TryGetValue(sha1, out var source) ? source : (ReadOnlyMemory<byte>?)null;

    /// <summary>Caches a script. If the cache is full, it is cleared first.</summary>
    public void Add(string sha1, ReadOnlyMemory<byte> source)
    {
        if (_sources.ContainsKey(sha1))
        {
            return;
        }

        lock (_writeLock)
        {
            var bytes = Math.Max(source.Length, MinChargedBytes);
            if (_chargedBytes + bytes > MaxTotalBytes)
            {
                Clear();
            }

            _chargedBytes += _sources.TryAdd(sha1, source.ToArray()) ? bytes : 0;
        }
    }

    public void Clear()
    {
        lock (_writeLock)
        {
            _sources.Clear();
            _chargedBytes = 0;
        }
    }
}
