namespace KvStore.Client;

/// <summary>The response to <c>GET</c> and <c>POST /config/eviction</c>.</summary>
/// <param name="Databases">All 16 databases, in the order of their numbers.</param>
/// <param name="EvictedKeys">The number of evictions that the node has logged since it started.</param>
public sealed record EvictionInfo(IReadOnlyList<DatabaseInfo> Databases, long EvictedKeys);

/// <summary>A database's size, its limit and its eviction policy.</summary>
/// <param name="Database">Its number.</param>
/// <param name="Keys">The number of its keys, including expired ones that await deletion.</param>
/// <param name="SizeBytes">What those keys count toward the limit.</param>
/// <param name="MaxBytes">The limit; 0 for none.</param>
/// <param name="Policy">Redis's name for the policy, such as <c>allkeys-lru</c> or <c>noeviction</c>.</param>
/// <param name="IsShared">Whether it has no setting of its own. The limit then applies to the sum of all such.</param>
public sealed record DatabaseInfo(int Database, long Keys, long SizeBytes, long MaxBytes, string Policy, bool IsShared);

/// <summary>The body of <c>POST /config/eviction</c>. The value <c>default</c> removes a setting.</summary>
/// <param name="Database">The database; null with <paramref name="Shared"/>.</param>
/// <param name="Maxmemory">The limit, such as <c>512mb</c>, or <c>0</c> for none; null to keep it.</param>
/// <param name="MaxmemoryPolicy">The policy, such as <c>allkeys-lru</c>; null to keep it.</param>
/// <param name="Shared">Whether the change is for all databases that have no setting of their own.</param>
public sealed record EvictionChange(int? Database, string? Maxmemory, string? MaxmemoryPolicy, bool? Shared = null);
