namespace KvStore.Analysis.Quorum;

/// <summary>One write, as observed by the client.</summary>
/// <param name="SentAfterMs">The time from the start of its batch until the write was sent.</param>
/// <param name="LatencyMs">The time from the request to the response.</param>
/// <param name="Outcome"><c>success</c>, <c>unknown</c> or <c>rejected</c>.</param>
internal sealed record MeasuredWrite(double SentAfterMs, double LatencyMs, string Outcome)
{
    /// <summary>The outcome of a write that reached its quorum.</summary>
    public const string Success = "success";
}
