namespace KvStore.Client;

/// <summary>The request body of <c>POST /keys</c>.</summary>
/// <param name="Key">The key to write.</param>
/// <param name="Value">The value, if it is text.</param>
/// <param name="ValueBase64">The value, if it is binary.</param>
/// <param name="TtlSeconds">The time until the key expires; null for never.</param>
public sealed record WriteBody(string Key, string? Value, string? ValueBase64 = null, double? TtlSeconds = null);

/// <summary>The response to a write that reached its write quorum.</summary>
/// <param name="Status">Always <c>success</c>.</param>
/// <param name="Key">The key, if it is text.</param>
/// <param name="KeyBase64">The key, if it is binary.</param>
/// <param name="Value">The value that was written, if it is text.</param>
/// <param name="ValueBase64">The value that was written, if it is binary.</param>
/// <param name="Count">The number of writes in a batch, which has no key or value; null for a single write.</param>
/// <param name="ReplicatedTo">The number of followers that had acknowledged the write at the response.</param>
/// <param name="TotalFollowers">The number of followers that count towards the write quorum.</param>
/// <param name="WriteQuorum">The number of acknowledgements that the write needed.</param>
/// <param name="LatencySeconds">The time from the write's arrival at the leader until its quorum.</param>
/// <param name="Version">The log index of the write.</param>
/// <param name="Term">The term of the write's log entry.</param>
/// <param name="Committed">Whether the write is committed and therefore survives any failover.</param>
/// <param name="Token">The session token. A read that sends it is guaranteed to see this write.</param>
public sealed record WriteInfo(
    string Status,
    string? Key,
    string? KeyBase64,
    string? Value,
    string? ValueBase64,
    int? Count,
    int ReplicatedTo,
    int TotalFollowers,
    int WriteQuorum,
    double LatencySeconds,
    long Version,
    long Term,
    bool Committed,
    string Token);
