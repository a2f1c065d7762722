using KvStore.Node.Execution;
using KvStore.Transport;

namespace KvStore.Node.Listeners;

/// <summary>Span tags that the HTTP and Redis listeners have in common.</summary>
internal static class WriteSpanExtensions
{
    /// <summary>Records the result of a write in the tags and the status of its request's span.</summary>
    public static void SetWriteOutcome(this Activity span, WriteResult result)
    {
        span.SetTag("kvstore.outcome", result.Outcome);
        if (result is WriteResult.Logged logged)
        {
            span.SetTag("kvstore.version", logged.Index);
            span.SetTag("kvstore.write_quorum", logged.WriteQuorum);
            span.SetTag("kvstore.replicated_to", logged.ReplicatedTo);
        }

        if (result is WriteResult.Unknown unknown)
        {
            span.SetError(
                result.Outcome, $"{unknown.ReplicatedTo} of {unknown.WriteQuorum} confirmations: {unknown.Reason}");
        }
        else if (result is WriteResult.Rejected rejected)
        {
            span.SetError(result.Outcome, rejected.Reason);
        }
    }
}
