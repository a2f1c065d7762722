using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The read set of a <see cref="Transaction"/>: what it has read, which must be unchanged for it to pass validation.
/// </summary>
/// <remarks>
/// Elements are not recorded. Every write to an element also writes its collection's key, so that key stands for them.
/// Beyond a limit, keys are not recorded either, and any write counts as a conflict. That loses little: with so many
/// keys, a few writes to others already tend to share a stripe of the <see cref="KeyChangeTracker"/> with one of them.
/// </remarks>
internal sealed class ReadSet(KeySource source)
{
    /// <summary>The number of reads of the log tail beyond which the set <see cref="IsIncomplete"/>.</summary>
    public const int MaxReads = 20_000;

    private const int MaxKeyBytes = 4 << 20;
    private const int MaxReusedReads = 1_000;
    private const int MaxReusedKeyBytes = 256 << 10;
    private const int MaxIdleReads = 64;
    private const int MaxIdleKeyBytes = 4 << 10;

    // A write that reads more keys than this is loading data, and must not push the working set out of the cache.
    private const int MaxCachedWriteReads = 16;

    private List<KeyRead> _reads = [];
    private byte[] _keys = []; // The keys of _reads, back to back.
    private ReadResult _lastResult;
    private List<int>? _treeHashes;
    private bool _hasKeyspaceAdvanced;

    /// <summary>Every read has seen the entries up to this one.</summary>
    public long StartIndex { get; private set; } = source.PartialCache.Entries.GetPrefixIndex(source.IncludesHidden);

    /// <summary>The <see cref="KeyChangeTracker.Sequence"/> against which the reads are validated.</summary>
    public long StartSequence { get; private set; } = source.Changes.Sequence;

    /// <summary>The <see cref="StateCache.Identity"/> of the cache when the reads began.</summary>
    public object CacheIdentity { get; private set; } = source.PartialCache.Identity;

    /// <summary>The keys that the current command has announced; null if it has not.</summary>
    public ReadAhead? ReadAhead { get; set; }

    /// <summary>Whether the current command's cache-only reads do not ask the storage engine at all.</summary>
    public bool IsMemoryOnly { get; set; }

    /// <summary>Whether reads have been forgotten, so that the set stands for all keys.</summary>
    public bool IsIncomplete { get; private set; }

    /// <summary>Whether no more than one key, and nothing else, has been read.</summary>
    public bool IsSingleKey => _reads.Count <= 1 && _treeHashes is null && !IsIncomplete;

    /// <summary>Whether no more than one key, or else only one version of the keyspace, has been read.</summary>
    public bool IsOneRead => IsSingleKey
        || (_reads.Count == 0 && _treeHashes is [KeyChangeTracker.KeyspaceHash] && !_hasKeyspaceAdvanced);

    /// <summary>Starts an empty read set at the current sequence number, or at that of a pinned state.</summary>
    public void Begin(PinnedState? pinned)
    {
        StartSequence = pinned?.Sequence ?? source.Changes.Sequence;
        var cache = source.PartialCache;
        CacheIdentity = pinned?.CacheIdentity ?? cache.Identity;
        StartIndex = cache.Entries.GetPrefixIndex(source.IncludesHidden);
        BeginCommand();
        _treeHashes = null;
        _hasKeyspaceAdvanced = false;
        _lastResult = default;
        IsIncomplete = false;
        TrimExcess(MaxReusedReads, MaxReusedKeyBytes);
        _reads.Clear();
    }

    /// <summary>Forgets what the previous command has announced.</summary>
    public void BeginCommand() => (ReadAhead, IsMemoryOnly) = (null, false);

    /// <summary>Discards the reads and their buffers unless those are small. <see cref="Begin"/> must follow.</summary>
    public void TrimExcess(int maxReads = MaxIdleReads, int maxKeyBytes = MaxIdleKeyBytes)
    {
        if (_reads.Capacity > maxReads || _keys.Length > maxKeyBytes)
        {
            (_reads, _keys) = ([], []);
        }
    }

    /// <summary>Returns whether every read would still give the same result. May be called on any thread.</summary>
    public bool Validate()
    {
        var changes = source.Changes;
        if (source.IncludesHidden && !changes.HasAppendedWrite(StartSequence))
        {
            return true;
        }

        if (IsIncomplete)
        {
            return false;
        }

        foreach (ref readonly var read in CollectionsMarshal.AsSpan(_reads))
        {
            // The tracker has false positives, which a cache lookup usually rules out.
            var mayHaveChanged = !changes.IsUnchanged(read.Hash, StartSequence) || changes.HasFlushed(StartSequence);
            if (mayHaveChanged && !IsCurrent(read))
            {
                return false;
            }
        }

        foreach (var hash in CollectionsMarshal.AsSpan(_treeHashes))
        {
            if (!changes.IsUnchanged(hash, StartSequence))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Reads and records a key, even if it has expired.</summary>
    /// <param name="cacheOnly">True to return <see cref="ReadResult.NotCached"/> instead of reading the disk.</param>
    public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly, ValueBuffer? values)
    {
        // Consecutive reads of one key are common: a command looks at a key and then replaces it.
        var keyStart = 0;
        if (_reads.Count > 0)
        {
            ref readonly var last = ref CollectionsMarshal.AsSpan(_reads)[^1];
            if (key.SequenceEqual(GetKey(last)))
            {
                return _lastResult;
            }

            keyStart = last.KeyStart + last.KeyLength;
        }

        var hash = KeyComparer.HashKey(key);
        var maxCached = !source.IncludesHidden ? int.MaxValue : IsIncomplete ? 0 : MaxCachedWriteReads - _reads.Count;
        ReadResult result;
        if (IsMemoryOnly)
        {
            result = source.TryReadFromMemory(key, hash, values, out var found) ? found : ReadResult.NotCached;
        }
        else if (ReadAhead is null || !ReadAhead.TryRead(key, hash, maxCached, values, out result))
        {
            result = source.Read(key, hash, cacheOnly, fillCache: maxCached > 0, values);
        }

        // A long read of the visible state is pinned instead, and records nothing.
        if ((_reads.Count >= MaxReads || keyStart > MaxKeyBytes) && source.IncludesHidden)
        {
            IsIncomplete = true;
            _reads.Clear();
            keyStart = 0;
        }

        if (_keys.Length < keyStart + key.Length)
        {
            Array.Resize(ref _keys, Math.Max(2 * _keys.Length, keyStart + key.Length));
        }

        if (_reads.Capacity == 0)
        {
            _reads.Capacity = 1; // Most commands read one key, and the list would start with room for four.
        }

        key.CopyTo(_keys.AsSpan(keyStart));
        _reads.Add(new KeyRead(keyStart, key.Length, hash, result.Value.HasValue, result.Position));
        _lastResult = result;
        return result;
    }

    /// <summary>Records a read of a tree that no key stands for: the keyspace, or a reserved collection.</summary>
    /// <param name="hash">The hash under which the <see cref="KeyChangeTracker"/> tracks the tree.</param>
    public void AddTree(int hash)
    {
        _treeHashes ??= [];
        if (!_treeHashes.Contains(hash))
        {
            _treeHashes.Add(hash);
        }
    }

    /// <summary>Records that different parts of the keyspace were read as of different entries.</summary>
    public void OnKeyspaceAdvanced() => _hasKeyspaceAdvanced = true;

    // Returns whether memory alone shows that a key is still as it was read.
    private bool IsCurrent(in KeyRead read)
    {
        var cache = source.Cache;
        if (!cache.TryReadFromMemory(GetKey(read), read.Hash, source.IncludesHidden, out var current, omitsValue: true))
        {
            // A write leaves memory only when it is applied, and none that came after the start has been.
            return cache.Identity == CacheIdentity && cache.Entries.AppliedIndex <= StartIndex;
        }

        // Positions alone are not enough: a missing key can be reported at the position of the entry that creates it.
        return current.Position == read.Position && current.Value.HasValue == read.Exists;
    }

    private ReadOnlySpan<byte> GetKey(in KeyRead read) => _keys.AsSpan(read.KeyStart, read.KeyLength);

    private readonly record struct KeyRead(int KeyStart, int KeyLength, int Hash, bool Exists, LogPosition Position);
}
