namespace KvStore.Client;

/// <summary>How long each step of a failover took, as measured by the node that it made the leader.</summary>
/// <param name="Leader">That node's ID.</param>
/// <param name="Term">The term that it won.</param>
/// <param name="InheritedIndex">Its last index then. Any later entries of its predecessor are discarded.</param>
/// <param name="Cause">Why the previous leader was replaced.</param>
/// <param name="StartedAt">When the first step began, in UTC.</param>
/// <param name="Steps">The steps in their order. Each begins when the previous one ends.</param>
/// <param name="RecoveredSessions">How many connections and HTTP requests of proxies had requests in doubt.</param>
/// <param name="TraceId">The trace that has the steps as its spans; null if none has been recorded.</param>
public sealed record FailoverInfo(
    string Leader,
    long Term,
    long InheritedIndex,
    LeaderChangeInfo Cause,
    DateTime StartedAt,
    IReadOnlyList<FailoverStepInfo> Steps,
    int RecoveredSessions,
    string? TraceId);

/// <summary>One step of a failover.</summary>
/// <param name="Name">One of the steps listed in docs/failover.md, such as <c>election</c>.</param>
/// <param name="Seconds">Its duration; 0 if the step was not needed, or has not ended.</param>
public sealed record FailoverStepInfo(string Name, double Seconds);
