using KvStore.Node.Replication;

namespace KvStore.Node.Listeners;

/// <summary>What became of a write, on the span of its request.</summary>
internal static class WriteSpanExtensions
{
    public static void SetWriteOutcome(this Activity span, WriteResult result)
    {
        span.SetTag("kvstore.outcome", result.Outcome);
        if (result is WriteResult.Logged(var version, _, var replicatedTo, var writeQuorum))
        {
            span.SetTag("kvstore.version", version).SetTag("kvstore.write_quorum", writeQuorum)
                .SetTag("kvstore.replicated_to", replicatedTo);
        }

        if (result is WriteResult.Unknown unknown)
        {
            span.SetStatus(
                ActivityStatusCode.Error,
                $"{unknown.ReplicatedTo} of {unknown.WriteQuorum} confirmations: {unknown.Reason}");
        }
        else if (result is WriteResult.Rejected rejected)
        {
            span.SetStatus(ActivityStatusCode.Error, rejected.Reason);
        }
    }
}
