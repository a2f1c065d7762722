using System.Net;

namespace KvStore.Tests.Integration;

/// <summary>The status code and body of the response to a write or delete, successful or not.</summary>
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

/// <summary>The body of <c>GET /keys/{key}</c>.</summary>
internal sealed record KeyResponse(string Key, string Value, long Version);

/// <summary>The body of <c>GET /state</c>.</summary>
internal sealed record StateResponse(Dictionary<string, string> Store, Dictionary<string, long> Versions)
{
    public bool IsSameAs(StateResponse other) => AreEqual(Store, other.Store) && AreEqual(Versions, other.Versions);

    private static bool AreEqual<T>(Dictionary<string, T> left, Dictionary<string, T> right) =>
        left.Count == right.Count
        && left.All(pair => right.TryGetValue(pair.Key, out var value) && Equals(pair.Value, value));
}

/// <summary>The body of <c>GET /</c>.</summary>
internal sealed record NodeInfo(
    string Role, string Id, int Pid, string StoreId, long Term, long LastIndex, long AppliedIndex);

/// <summary>The body of <c>GET /config/lag</c>.</summary>
internal sealed record LagResponse(int MinDelayMs, int MaxDelayMs);

/// <summary>The body of <c>GET /replication</c>. Only the leader reports <paramref name="Followers"/>.</summary>
internal sealed record ReplicationResponse(
    string Role, string? Leader, long Term, string? Problem, IReadOnlyList<FollowerStatus>? Followers)
{
    public IReadOnlyList<AlarmResponse>? Alarms { get; init; }

    /// <summary>Returns whether the nodes agree on a leader, and that leader reports all the others healthy.</summary>
    /// <param name="reports">One response per running node; null for a node that did not respond.</param>
    /// <param name="requireCaughtUp">Whether the followers must also have no lag.</param>
    public static bool HasStableLeader(IReadOnlyList<ReplicationResponse?> reports, bool requireCaughtUp)
    {
        return reports.All(report => report?.Leader is not null && report.Leader == reports[0]?.Leader)
            && reports.Count(report => report?.Followers?.Count(IsReady) == reports.Count - 1) == 1;

        bool IsReady(FollowerStatus follower) =>
            follower.State == "healthy" && (follower.LagEntries == 0 || !requireCaughtUp);
    }
}

/// <summary>The leader's view of one follower.</summary>
internal sealed record FollowerStatus(string Id, string State, string? Cause, long LagEntries);

/// <summary>An alarm that a node has raised.</summary>
internal sealed record AlarmResponse(string Kind, string Message);

/// <summary>The body of <c>GET /admin/scrub</c>.</summary>
internal sealed record ScrubResponse(ScrubResponse.Part Files, ScrubResponse.Part Comparison)
{
    /// <summary>Returns whether both parts have completed another pass since an earlier response.</summary>
    public bool IsNewerThan(ScrubResponse? earlier) =>
        Files.VerifiedAt is not null
        && Comparison.VerifiedAt is not null
        && Files.VerifiedAt != earlier?.Files.VerifiedAt
        && Comparison.VerifiedAt != earlier?.Comparison.VerifiedAt;

    internal sealed record Part(DateTime? VerifiedAt);
}
