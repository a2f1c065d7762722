namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that clients gave to this node when it could not log them: on a follower, or with <c>EVAL_RO</c>. Like
/// Redis's script cache, it is kept in memory only. Thread-safe.
/// </summary>
internal sealed class LocalScriptCache
{
    /// <summary>The size at which a cache evicts scripts. Clients resend a script after <c>NOSCRIPT</c>.</summary>
    public const int MaxTotalBytes = 16 << 20;

    /// <summary>The least that a script counts for, which limits a cache to 1,024 scripts.</summary>
    public const int MinChargedBytes = 16 << 10;

    private readonly ConcurrentDictionary<string, CachedScript> _scripts = new(StringComparer.OrdinalIgnoreCase);
    private readonly Lock _writeLock = new();
    private long _chargedBytes;
    private long _addCount; // The clock by which uses are ordered.

    /// <summary>Returns the source of a script, or null if it is not cached.</summary>
    /// <param name="sha1">The hexadecimal SHA-1 of the source, in either case.</param>
    public ReadOnlyMemory<byte>? Find(string sha1) =>
        Use(sha1) is { } script ? script.Source : (ReadOnlyMemory<byte>?)null;

    /// <summary>Caches a script. If the cache is full, the least recently used scripts make room.</summary>
    /// <param name="isEvictable">False for <c>SCRIPT LOAD</c>, whose scripts make room only for each other.</param>
    public void Add(string sha1, ReadOnlyMemory<byte> source, bool isEvictable)
    {
        if (Use(sha1) is { } cached)
        {
            cached.IsLoaded |= !isEvictable;
            return;
        }

        lock (_writeLock)
        {
            var script = new CachedScript(source.ToArray()) { IsLoaded = !isEvictable, LastUse = ++_addCount };
            if (_chargedBytes + script.ChargedBytes > MaxTotalBytes)
            {
                // A quarter of the cache goes at once, so that few calls have to sort it.
                var targetBytes = (MaxTotalBytes / 4 * 3) - script.ChargedBytes;
                Evict(isLoaded: false, targetBytes);
                if (script.IsLoaded && _chargedBytes + script.ChargedBytes > MaxTotalBytes)
                {
                    Evict(isLoaded: true, targetBytes);
                }
            }

            var fits = script.IsLoaded || _chargedBytes + script.ChargedBytes <= MaxTotalBytes;
            _chargedBytes += fits && _scripts.TryAdd(sha1, script) ? script.ChargedBytes : 0;
        }
    }

    /// <summary>Forgets a script that the log has now, so that a flush on the leader applies to it.</summary>
    public void Remove(string sha1)
    {
        lock (_writeLock)
        {
            _chargedBytes -= _scripts.TryRemove(sha1, out var script) ? script.ChargedBytes : 0;
        }
    }

    public void Clear()
    {
        lock (_writeLock)
        {
            _scripts.Clear();
            _chargedBytes = 0;
        }
    }

    private void Evict(bool isLoaded, long targetBytes)
    {
        var victims = _scripts.Where(pair => pair.Value.IsLoaded == isLoaded).OrderBy(pair => pair.Value.LastUse);
        foreach (var victim in victims.TakeWhile(_ => _chargedBytes > targetBytes))
        {
            _scripts.TryRemove(victim);
            _chargedBytes -= victim.Value.ChargedBytes;
        }
    }

    private CachedScript? Use(string sha1)
    {
        var script = _scripts.GetValueOrDefault(sha1);
        script?.LastUse = Volatile.Read(ref _addCount);
        return script;
    }

    private sealed class CachedScript(byte[] source)
    {
        public byte[] Source => source;

        public int ChargedBytes => Math.Max(source.Length, MinChargedBytes);

        public bool IsLoaded { get; set; }

        public long LastUse { get; set; }
    }
}
