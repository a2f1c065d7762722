using static KvStore.Storage.EvictionPolicy;

namespace KvStore.Storage;

/// <summary>The names and the properties of the <see cref="EvictionPolicy"/> values.</summary>
public static class EvictionPolicyExtensions
{
    /// <summary>Every policy with its name, in the order of Redis's error message.</summary>
    public static readonly (EvictionPolicy Policy, string Name)[] Names =
    [
        (VolatileLru, "volatile-lru"), (VolatileLfu, "volatile-lfu"), (VolatileRandom, "volatile-random"),
        (VolatileTtl, "volatile-ttl"), (VolatileLrm, "volatile-lrm"), (AllKeysLru, "allkeys-lru"),
        (AllKeysLfu, "allkeys-lfu"), (AllKeysRandom, "allkeys-random"), (AllKeysLrm, "allkeys-lrm"),
        (NoEviction, "noeviction"),
    ];

    extension(EvictionPolicy policy)
    {
        /// <summary>Redis's name, such as <c>allkeys-lru</c>.</summary>
        public string Name => Array.Find(Names, item => item.Policy == policy).Name;

        /// <summary>Whether the policy ranks keys by how often they are used.</summary>
        public bool IsLfu => policy is AllKeysLfu or VolatileLfu;

        /// <summary>Whether reads affect which keys the policy evicts.</summary>
        public bool TracksAccesses => policy is AllKeysLru or VolatileLru or AllKeysLfu or VolatileLfu;

        /// <summary>Whether the policy evicts only keys that have a TTL.</summary>
        public bool IsVolatile => policy is VolatileLru or VolatileLfu or VolatileLrm or VolatileRandom or VolatileTtl;

        /// <summary>Returns how many of some keys the policy may evict.</summary>
        public long CountCandidates(in KeyCounts counts) =>
            policy == NoEviction ? 0 : policy.IsVolatile ? counts.KeysWithExpiry : counts.Keys;
    }
}
