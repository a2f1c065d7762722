namespace KvStore.Client;

/// <summary>The fields of the response to <c>GET /keys/{key}</c> that describe a string value.</summary>
/// <param name="Key">The key that was read.</param>
/// <param name="Value">The value, or null if it is not text.</param>
/// <param name="Version">The log index of the write that stored the value.</param>
public sealed record TextValue(string Key, string? Value, long Version);
