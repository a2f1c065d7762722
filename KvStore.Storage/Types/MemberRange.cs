namespace KvStore.Storage.Types;

/// <summary>
/// A half-open range of sorted set members. Either both bounds come from <see cref="RedisSortedSet.ScoreBound"/>, or
/// both are lexicographic (<see cref="RedisSortedSet.LexBound"/>, <see cref="RedisSortedSet.InfiniteLexBound"/>).
/// </summary>
internal readonly record struct MemberRange(byte[] Start, byte[] End);
