namespace KvStore.Node.Http;

/// <summary>A put or delete of one key within a <see cref="WriteRequest"/>.</summary>
/// <param name="Value">The new value; null to delete the key.</param>
/// <param name="TtlMs">The time to live in milliseconds; 0 if the key does not expire.</param>
/// <param name="Precondition">The condition on the key's current value; null for an unconditional write.</param>
internal readonly record struct KeyWrite(byte[] Key, byte[]? Value, long TtlMs = 0, Precondition? Precondition = null);
