using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Writes: the leader takes them, and every other node says where it is.</summary>
internal sealed class WriteEndpoints(ReplicationLoop loop, NodeOptions options, NodeMetrics metrics)
{
    /// <summary>The outcome of a write that is in the log and may or may not spread (HONEST).</summary>
    public const string UnknownOutcome = "unknown";

    /// <summary>The outcome of a write that was not logged (HONEST).</summary>
    public const string RejectedOutcome = "rejected";

    public const string IdempotencyKeyHeader = "Idempotency-Key";

    public const int MaxIdempotencyKeyLength = 255;

    private const int BriefBytes = 1_000;

    public static void Map(IEndpointRouteBuilder app)
    {
        app.MapPost("/keys", (HttpContext context, WriteEndpoints writes) =>
            writes.WriteAsync(context, WriteRequest.ReadPutAsync))
            .WithJsonBody<WriteBody>()
            .WithPreconditionHeaders()
            .WithIdempotencyKey()
            .WithSessionToken()
            .Produces<WriteInfo>();
        app.MapPost("/batch", (HttpContext context, WriteEndpoints writes) =>
            writes.WriteAsync(context, WriteRequest.ReadBatchAsync))
            .WithJsonBody<BatchBody>().WithIdempotencyKey().WithSessionToken().Produces<WriteInfo>();
        app.MapDelete(
            "/keys/{key}",
            (HttpContext context, WriteEndpoints writes) => writes.WriteAsync(context, WriteRequest.ReadDeleteAsync))
            .WithKeyInPath().WithPreconditionHeaders().WithIdempotencyKey().WithSessionToken().Produces<WriteInfo>();
        app.MapGet("/writes/{version}", (HttpContext context, string version, string? term, WriteEndpoints writes) =>
                writes.ReadStatusAsync(Caller.Authenticate(context), version, term))
            .RequireLeader().Produces<WriteStatusInfo>();
    }

    private async Task<IResult> WriteAsync(HttpContext context, Func<HttpContext, ValueTask<WriteRequest>> readAsync)
    {
        if (loop.Status is { IsLeader: false } status)
        {
            // Before it looks at the body, which may be anything.
            return LeaderRouting.RejectWrite(context, loop, status.LeaderId);
        }

        var startedAt = loop.Timestamp;
        var caller = Caller.Authenticate(context);
        var request = await readAsync(context);
        foreach (var asked in request.Writes)
        {
            caller.Authorize(asked.Value is null ? "del" : "set", asked.Key);
        }

        var idempotencyKey = ReadIdempotencyKey(context.Request.Headers);
        var seen = SessionToken.Read(context) ?? default;
        var span = Activity.Current is { IsAllDataRequested: true } current ? current : null;
        var write = new PendingCommand(request.Writes[0].Key, loop.Timestamp)
        {
            Execute = request.Execute,
            Trace = span?.Context ?? default,
            SessionPosition = seen,
            IdempotencyKey = idempotencyKey,
            Fingerprint = idempotencyKey is null ? 0 : request.ComputeFingerprint(),
            HasShortReply = request.Writes is [{ Value: null or { Length: < BriefBytes } }],
        };
        await loop.SubmitAsync(write);
        var result = await write.Completion;
        metrics.RecordWrite(
            result.Outcome, loop.ElapsedSince(startedAt), (result as WriteResult.Success)?.Lag ?? default);
        span?.SetWriteOutcome(result);
        return result switch
        {
            WriteResult.Success done => Confirmed(done),
            WriteResult.Unknown unknown => new ApiProblem(
                StatusCodes.Status503ServiceUnavailable,
                $"{(unknown.ReplicatedTo < unknown.WriteQuorum ? "Write quorum not met." : "The write is not committed.")} "
                + $"Got {unknown.ReplicatedTo}/{unknown.WriteQuorum} confirmations. {unknown.Reason} "
                + $"The write may stay or vanish; GET /writes/{unknown.Version}?term={unknown.Term} tells what became of it.")
            {
                Outcome = UnknownOutcome,
                ReplicatedTo = unknown.ReplicatedTo,
                WriteQuorum = unknown.WriteQuorum,
                Version = unknown.Version,
                Term = unknown.Term,
                Token = TokenOf(new LogPosition(unknown.Term, unknown.Version)),
            },
            WriteResult.Rejected rejected => Refused(rejected.Reason),
            WriteResult.NotLeader other =>
                Refused("Another node begins to lead.") with { Leader = loop.FindPeer(other.LeaderId)?.Url },
            WriteResult.Unchanged same =>
                (request.PreconditionFailure ?? ReadEndpoints.KeyNotFound) with { Token = TokenOf(same.At) },
            WriteResult.SessionLost => SessionToken.Lost(seen) with { Outcome = RejectedOutcome },
            WriteResult.IdempotencyConflict =>
                Invalid("The Idempotency-Key belongs to another write: take a new key for a new write."),
            _ => throw new UnreachableException(),
        };

        IResult Confirmed(WriteResult.Success done)
        {
            var (at, headers, (key, value, _, _)) =
                (new LogPosition(done.Term, done.Version), context.Response.Headers, request.Writes[0]);
            var token = TokenOf(at);
            (headers[SessionToken.HeaderName], headers.ETag) = (token, Precondition.FormatETag(at));
            var (name, count) = request.IsBatch
                ? (null, request.Writes.Length)
                : (Encoding.UTF8.GetString(key), (int?)null);
            var (text, base64) = request.IsBatch || value is null ? default : ApiJson.ToTextOrBase64(value);
            return JsonResponse.Create(new WriteInfo(
                "success",
                name,
                text,
                base64,
                count,
                done.ReplicatedTo,
                options.FollowerCount,
                done.WriteQuorum,
                Math.Round(loop.ElapsedSince(startedAt).TotalSeconds, 6),
                done.Version,
                done.Term,
                done.IsCommitted,
                token));
        }

        // A repeated write may be older than what was read since.
        string TokenOf(LogPosition at) => seen.Max(at).ToString();
    }

    /// <summary>A write that was not logged, for a reason that passes.</summary>
    public static ApiProblem Refused(string reason) =>
        ApiProblem.Unavailable($"{reason} Nothing was written.") with { Outcome = RejectedOutcome };

    private static ApiProblem Invalid(string reason) =>
        new(StatusCodes.Status422UnprocessableEntity, $"{reason} Nothing was written.") { Outcome = RejectedOutcome };

    // What a client names a write by, so that sending it again is the same write.
    private static string? ReadIdempotencyKey(IHeaderDictionary headers) => headers[IdempotencyKeyHeader] switch
    {
        { Count: 0 } => null,
        [{ } sent]
            when sent.Trim() is { Length: > 0 and <= MaxIdempotencyKeyLength } key
                && key.All(c => c is > ' ' and < '\x7F') => key,
        _ => throw new ApiException(
            Invalid(
                $"A write has one Idempotency-Key, of 1 to {MaxIdempotencyKeyLength} visible ASCII characters without spaces.")),
    };

    private async Task<IResult> ReadStatusAsync(Caller caller, string versionText, string? termText)
    {
        long? term = termText is null ? null : ApiException.ParseInteger("term", termText);
        return await loop.QueryAsync<IResult>(replica =>
        {
            var raft = replica.Raft;
            var last = replica.RefreshStatus().LastIndex;
            if (!long.TryParse(versionText, NumberStyles.None, CultureInfo.InvariantCulture, out var version)
                || version < 1
                || (version > last && term is null))
            {
                return NeverGiven(last);
            }

            return raft.ContainsEntry(new LogPosition(term ?? raft.Terms.TermAt(version), version)) switch
            {
                null => ApiProblem.Unavailable(
                    $"This node cannot know yet what became of version {version} of term {term}: ask again, or another node."),
                false => Gone(
                    $"Version {version} is of term {raft.Terms.TermAt(version)} now: the write of term {term} was lost in a failover."),
                _ when replica.ReadWrite(version) is { } write => Tell(write, replica),
                _ when version >= raft.FirstIndex => NeverGiven(last), // It is a change of the settings.
                _ => Gone($"Version {version} was cut from the log, which begins at {raft.FirstIndex}: read its key."),
            };
        });

        IResult Tell(Entry write, Replica replica)
        {
            caller.Authorize("get", WriteReportEndpoints.KeyOf(write).Memory);
            return JsonResponse.Create(WriteReportEndpoints.StatusOf(write, replica));
        }

        ApiProblem NeverGiven(long last) =>
            new(
                StatusCodes.Status404NotFound,
                $"No write has version {ApiProblem.Truncate(versionText)}; the log ends at {last}.");

        static ApiProblem Gone(string detail) => new(StatusCodes.Status410Gone, detail);
    }
}
