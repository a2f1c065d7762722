using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// An HTTP write that a proxy can send again after a failover. Its session has this one request, and its receipt has no
/// reply, because the response follows from the request and the entry's position. If a recovery finds the receipt, the
/// endpoint responds with that entry; if it proves that there is none, the endpoint executes the write.
/// </summary>
internal sealed class RelayedWrite(RelayAttempt attempt, HttpResponse response) : IRelayedCommand
{
    private const long Position = 1;

    public ReceiptWriter Receipts { get; } = new(attempt);

    /// <summary>Reads a request's attempt. Returns null if it has none.</summary>
    public static RelayedWrite? Read(HttpContext context) =>
        RelayAttempt.TryParse((string?)context.Request.Headers[ApiHeaders.Attempt]) is { } attempt
            ? new RelayedWrite(attempt, context.Response)
            : null;

    /// <summary>Looks for the receipt of an earlier attempt, and tells the proxy the outcome of that search.</summary>
    /// <exception cref="ApiException">403: only a proxy may ask for a recovery, which reads the log.</exception>
    public async Task<RecoveryResult> RecoverAsync(ReplicationLoop loop)
    {
        var context = response.HttpContext;
        if (context.RequestServices.GetRequiredService<NodeOptions>().PeerToken is { } token
            && !await context.GetTicket().AuthenticateProxyAsync($"{context.Request.Headers[ApiHeaders.Proxy]}", token))
        {
            throw new ApiException(new ApiProblem(
                StatusCodes.Status403Forbidden,
                $"{ApiHeaders.Attempt} is for proxies that have the cluster's credentials. Remove the header."));
        }

        var result = await loop.RecoverAsync(attempt, answeredPosition: 0);
        response.Headers[ApiHeaders.AttemptOutcome] = result switch
        {
            RecoveryResult.Recovered => AttemptOutcomes.Recovered,
            RecoveryResult.LogCompacted => AttemptOutcomes.LogCompacted,
            _ => null,
        };
        return result;
    }

    /// <summary>Tells the proxy if the next leader can do better than this result.</summary>
    public void OnCompleted(WriteResult result, bool isWritableLeader)
    {
        if (result is WriteResult.Unknown unknown && !(unknown.IsCommitted && isWritableLeader))
        {
            response.Headers[ApiHeaders.AttemptOutcome] = AttemptOutcomes.InDoubt;
        }
    }

    public ByteString CreateReceipt() => Receipt.Encode(attempt.SessionId, Position);

    public void OnAnswered(WriteResult result)
    {
    }
}
