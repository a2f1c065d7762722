using System.Net;

namespace KvStore.Tests.Integration;

/// <summary>The answer to a write or delete, success or not.</summary>
internal sealed record WriteResponse(
    HttpStatusCode Code,
    string? Detail,
    string? Outcome,
    long? Version,
    long? Term,
    bool? Committed,
    int? ReplicatedTo,
    int? WriteQuorum,
    string? Leader)
{
    public bool IsAcknowledged => Code == HttpStatusCode.OK;
}

/// <summary><c>GET /keys/{key}</c></summary>
internal sealed record KeyResponse(string Key, string Value, long Version);

/// <summary><c>GET /state</c></summary>
internal sealed record StateResponse(Dictionary<string, string> Store, Dictionary<string, long> Versions)
{
    public bool IsSameAs(StateResponse other) => Same(Store, other.Store) && Same(Versions, other.Versions);

    private static bool Same<T>(Dictionary<string, T> one, Dictionary<string, T> other) =>
        one.Count == other.Count
        && one.All(pair => other.TryGetValue(pair.Key, out var value) && Equals(pair.Value, value));
}

/// <summary><c>GET /</c></summary>
internal sealed record NodeInfo(
    string Role, string Id, int Pid, string StoreId, long Term, long LastIndex, long AppliedIndex);

/// <summary><c>GET /config/lag</c></summary>
internal sealed record LagResponse(int MinDelayMs, int MaxDelayMs);

/// <summary><c>GET /replication</c></summary>
internal sealed record ReplicationResponse(
    string Role, string? Leader, long Term, string? Problem, IReadOnlyList<FollowerStatus>? Followers);

/// <summary>A follower as the leader sees it.</summary>
internal sealed record FollowerStatus(string Id, string State, string? Cause, long LagEntries);
