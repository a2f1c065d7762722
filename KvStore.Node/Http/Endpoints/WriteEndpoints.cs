using KvStore.Client;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Node.Telemetry;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The endpoints that write and delete keys. The leader submits each request to the replication loop and responds once
/// the write quorum has acknowledged it. Other nodes reject the request and name the leader.
/// </summary>
internal sealed class WriteEndpoints(
    CommandQueue commands,
    ClientPause pause,
    ReplicationLoop loop,
    NodeStatus nodeStatus,
    PeerDirectory peers,
    NodeMetrics metrics,
    TimeProvider time)
{
    // The response echoes the value. For a value below this size, the replication loop sends the response itself.
    private const int ShortValueBytes = 1_000;

    public static void Map(IEndpointRouteBuilder app)
    {
        var writes = app.MapGroup("").WithMetadata(new WriteMarker());
        writes.MapPost("/keys", PutAsync)
            .WithSummary("Write a key")
            .WithJsonBody<PutBody>()
            .WithDatabase()
            .WithPreconditionHeaders()
            .AsWrite()
            .Produces<ApiProblem>(StatusCodes.Status507InsufficientStorage, ApiProblem.MediaType);
        writes.MapPost("/batch", WriteBatchAsync)
            .WithSummary("Write and delete several keys atomically")
            .WithJsonBody<BatchBody>()
            .WithDatabase()
            .AsWrite()
            .Produces<ApiProblem>(StatusCodes.Status507InsufficientStorage, ApiProblem.MediaType);
        writes.MapDelete("/keys/{key}", DeleteAsync)
            .WithSummary("Delete a key")
            .WithDescription("`DELETE /keys?key_base64=…` deletes a key of any bytes.")
            .WithKeyInPath()
            .WithDatabase()
            .WithPreconditionHeaders()
            .AsWrite();
    }

    /// <summary>Middleware with which a follower names the leader, even if the write's input is invalid.</summary>
    public Task RejectOnFollowerAsync(HttpContext context, RequestDelegate next) =>
        nodeStatus.Current is { IsLeader: false } status
        && context.GetEndpoint()?.Metadata.GetMetadata<WriteMarker>() is not null
            ? LeaderRouting.RejectWrite(context, status.LeaderId).ExecuteAsync(context)
            : next(context);

    private static Task<IResult> PutAsync(HttpContext context, WriteEndpoints endpoints) =>
        endpoints.WriteAsync(context, WriteRequest.ReadPutAsync);

    private static Task<IResult> WriteBatchAsync(HttpContext context, WriteEndpoints endpoints) =>
        endpoints.WriteAsync(context, WriteRequest.ReadBatchAsync);

    private static Task<IResult> DeleteAsync(HttpContext context, WriteEndpoints endpoints) =>
        endpoints.WriteAsync(context, WriteRequest.ReadDeleteAsync);

    // Returns null if the request has no idempotency key.
    private static string? ReadIdempotencyKey(IHeaderDictionary headers)
    {
        var values = headers[ApiHeaders.IdempotencyKey];
        if (values.Count == 0)
        {
            return null;
        }

        var key = values[0]?.Trim() ?? "";
        var isVisibleAscii = !key.AsSpan().ContainsAnyExceptInRange('!', '~');
        if (values.Count > 1 || key.Length is 0 or > ApiLimits.MaxIdempotencyKeyLength || !isVisibleAscii)
        {
            throw new ApiException(WriteProblems.Unprocessable(
                $"Send a single {ApiHeaders.IdempotencyKey} of 1 to {ApiLimits.MaxIdempotencyKeyLength} "
                + "visible ASCII characters without spaces."));
        }

        return key;
    }

    // A session never moves backwards, although a retried write can be older than what the client has read since.
    private static string CreateToken(HttpContext context, LogPosition sessionPosition, LogPosition position) =>
        SessionToken.Format(context, sessionPosition.Max(position));

    private async Task<IResult> WriteAsync(HttpContext context, Func<HttpContext, ValueTask<WriteRequest>> readRequest)
    {
        var startedAt = time.GetTimestamp();
        var caller = Caller.Authenticate(context, isRouted: true);
        var request = await readRequest(context);
        var heldAt = time.GetTimestamp();
        await context.WaitForHandoverAsync(request.Writes[0].Key);
        if (pause.IsActive)
        {
            await PausedWrites.HoldAsync(context, pause);
        }

        startedAt += time.GetTimestamp() - heldAt; // As for a Redis client, a pause is not write latency.
        _ = caller.Refresh(); // The client decides how long its body takes.
        request.Database = caller.SelectDatabase();
        foreach (var write in request.Writes)
        {
            caller.Authorize(write.Value is null ? "del" : "set", write.Key);
        }

        var idempotencyKey = ReadIdempotencyKey(context.Request.Headers);
        var sessionPosition = SessionToken.Read(context) ?? default;
        var relayed = RelayedWrite.Read(context);
        switch (relayed is { Receipts.Attempt.NeedsRecovery: true } ? await relayed.RecoverAsync(loop) : null)
        {
            case RecoveryResult.Recovered { LastWrite: { } recovered }:
                return CreateSuccessResponse(context, recovered, request, sessionPosition, startedAt);
            case RecoveryResult.Unavailable or RecoveryResult.LogCompacted:
                return ApiProblem.Unavailable("The outcome of the earlier attempt cannot be established.");
        }

        // This follows the recovery, so that a proxy learns that no earlier attempt has taken effect.
        if (context.FindRedirection(request.Writes.Select(static write => write.Key)) is { } redirection)
        {
            return redirection;
        }

        var activity = Activity.Current is { IsAllDataRequested: true } sampled ? sampled : null;
        var command = new PendingCommand(request.Writes[0].Key, time.GetTimestamp())
        {
            Execute = request.Execute,
            Trace = activity?.Context ?? default,
            ClientClosed = context.RequestAborted,
            Relayed = relayed,
            RequiresCommit = relayed is not null, // Exactly Once: no failover may take the write back.
            SessionPosition = sessionPosition,
            IdempotencyKey = idempotencyKey is null ? null : caller.QualifyIdempotencyKey(idempotencyKey),
            Fingerprint = idempotencyKey is null ? 0 : request.ComputeFingerprint(),
            RequestBytes = context.Request.ContentLength ?? 0,
            HasShortReply = request.Writes is [{ Value: null or { Length: < ShortValueBytes } }],
        };
        var result = await commands.RunAsync(command);
        relayed?.OnCompleted(result, nodeStatus.Current.IsWritableLeader);

        var success = result as WriteResult.Success;
        metrics.RecordWrite(result.Outcome, time.GetElapsedTime(startedAt), success?.Lag ?? default);
        activity?.SetWriteOutcome(result);
        if (success is not null)
        {
            return CreateSuccessResponse(context, success, request, sessionPosition, startedAt);
        }

        var moved = result is WriteResult.Rejected ? context.FindLateRedirection(request.Writes[0].Key) : null;
        var problem = moved ?? CreateProblem(context, result, request, sessionPosition);
        return relayed is not null && result.NeedsAnotherLeader ? problem with { IsNotLeader = true } : problem;
    }

    private IResult CreateSuccessResponse(
        HttpContext context,
        WriteResult.Success result,
        WriteRequest request,
        LogPosition sessionPosition,
        long startedAt)
    {
        var position = new LogPosition(result.Term, result.Index);
        var token = CreateToken(context, sessionPosition, position);
        var headers = context.Response.Headers;
        headers[ApiHeaders.SessionToken] = token;
        headers.ETag = new ShardPosition(position, SessionToken.GetShard(context)).ToETag();

        var write = request.Writes[0];
        var (text, base64) = request.IsBatch || write.Value is null ? default : ApiJson.ToTextOrBase64(write.Value);
        var (keyText, keyBase64) = request.IsBatch ? default : KeyEncoding.ToTextOrBase64(write.Key);
        return JsonResponse.Create(new WriteInfo(
            Status: "success",
            Key: keyText,
            KeyBase64: keyBase64,
            Value: text,
            ValueBase64: base64,
            Count: request.IsBatch ? request.Writes.Length : null,
            result.ReplicatedTo,
            Math.Max(nodeStatus.Current.FollowerCount, result.ReplicatedTo), // A member may have left since.
            result.WriteQuorum,
            LatencySeconds: Math.Round(time.GetElapsedTime(startedAt).TotalSeconds, 6),
            result.Index,
            result.Term,
            result.IsCommitted,
            token));
    }

    private ApiProblem CreateProblem(HttpContext http, WriteResult result, WriteRequest request, LogPosition session) =>
        result switch
        {
            WriteResult.Unknown unknown => WriteProblems.Unknown(unknown, session) with
            {
                Token = CreateToken(http, session, new LogPosition(unknown.Term, unknown.Index)),
            },
            WriteResult.Rejected rejected => WriteProblems.Rejected(rejected) with { IsNotLeader = rejected.IsFinal },
            WriteResult.NotLeader(var leaderId) =>
                ApiProblem.WriteRejected("This node is no longer the leader.").AsNotLeader(peers.Find(leaderId)?.Url),

            // A request changes nothing only if it has failed or it deletes a key that does not exist.
            WriteResult.Unchanged unchanged =>
                (request.Failure ?? ApiProblem.KeyNotFound) with { Token = CreateToken(http, session, unchanged.At) },
            WriteResult.SessionLost => SessionToken.SessionLost(session) with { Outcome = ApiProblem.RejectedOutcome },
            WriteResult.IdempotencyConflict => WriteProblems.Unprocessable(
                $"The {ApiHeaders.IdempotencyKey} was already used for a different write. Use a new one."),
            WriteResult.Success => throw new UnreachableException(),
        };

    private sealed class WriteMarker;
}
