namespace KvStore.Rdb;

/// <summary>One element of an <see cref="RdbValue"/>.</summary>
/// <param name="Name">The list element, set or sorted set member, hash field, or content of a string.</param>
/// <param name="Value">The value of a hash field.</param>
/// <param name="Score">The score of a sorted set member.</param>
/// <param name="ExpiresAtMs">The expiry of a hash field in Unix milliseconds, or 0 if it has no TTL.</param>
public readonly record struct RdbElement(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value = default, double Score = 0, long ExpiresAtMs = 0);
