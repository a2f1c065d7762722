namespace KvStore.Web.Cluster;

/// <summary>The response to <c>GET /keys/{key}</c>.</summary>
/// <param name="Value">The value, or null if it is not text.</param>
public sealed record KeyInfo(string Key, string? Value, long Version);
