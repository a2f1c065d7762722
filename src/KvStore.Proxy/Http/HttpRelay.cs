using System.Net;
using System.Net.Mime;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.Net.Http.Headers;

namespace KvStore.Proxy;

/// <summary>
/// Relays HTTP requests to the leader. A request moves on to the next leader if it provably was not executed: it was
/// never sent, or a node answered with <see cref="ApiHeaders.NotLeader"/>. A read or a write of keys also moves on
/// from a leader that was lost with it in flight; the next one first looks for the write's receipt.
/// </summary>
/// <remarks>
/// This is not a general reverse proxy. Those stream a request's body and normalize its target, whereas this class must
/// be able to send the body again, and the target contains a key whose every byte counts.
/// </remarks>
internal sealed class HttpRelay(
    ProxyOptions options,
    LeaderTracker tracker,
    Admission admission,
    ProxyMetrics metrics,
    IHostApplicationLifetime lifetime,
    TimeProvider time,
    ILogger<HttpRelay> logger) : IDisposable
{
    /// <summary>How long a probe waits for a leader. Orchestrators give up after a few seconds.</summary>
    public static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(1);

    private const int CopyBufferBytes = 16 << 10;
    private const int RelayBytes = 2 * CopyBufferBytes; // That buffer, and the connection to the leader.

    // A leader that has been replaced still answers or refuses the requests that it has, unless it is unreachable.
    private static readonly TimeSpan RetirementTimeout = TimeSpan.FromSeconds(2);

    // A node that is short of memory leaves a large body unread for up to a minute, which TCP counts as silence.
    private const int MaxSmallBodyBytes = 32 << 10;
    private static readonly TimeSpan UploadSilenceTimeout = MemoryBudget.ReserveTimeout + TcpKeepAlive.SilenceTimeout;

    // HTTP/1.1 has no heartbeat, so a middlebox that forwards nothing shows only in a response that takes this much
    // longer than the leader's write timeout. CLIENT PAUSE looks the same, so a request is repeated for it only once.
    private static readonly TimeSpan StallMargin = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private volatile ConnectionPool? _pool;

    private enum Attempt
    {
        Answered,
        NotExecuted,
        Lost, // The request was sent, and no response came.
        Stalled, // The same, but the connection stayed open and the leader seems well.
        InDoubt, // The node has logged the write, but cannot commit it.
        LogCompacted,
        Refused, // The node has failed the request before it looked for the receipt.
    }

    /// <summary>Creates the response to a health probe that fails.</summary>
    public static IResult Unhealthy(
        string reason = "The proxy reaches no leader. GET /replication on a node shows which nodes are missing.") =>
        new HealthInfo("unhealthy", "proxy", Id: null, reason, [reason])
            .ToResult(StatusCodes.Status503ServiceUnavailable);

    /// <summary>Sends the request to the leader, and its response to the client.</summary>
    /// <exception cref="ApiException">The request cannot be relayed, and was not sent.</exception>
    public async Task RelayAsync(HttpContext context)
    {
        ProxyTracing.NameRequest(context.Request);
        var request = await RelayedRequest.ReadAsync(context, () => TryLogInAsync(context));
        var ticket = context.GetTicket();
        ticket.IsRequestRepeatable = true;
        HttpMemory.Of(context).HoldResponse(RelayBytes);
        if (!request.IsRead && !ticket.IsAdmitted && admission.IsCrowded)
        {
            _ = await TryLogInAsync(context); // A write that is displaced in flight has an unknown outcome.
        }

        ticket.IsRequestRepeatable = request.IsRead;
        ticket.SuspendDeadline();
        var isProbe = request.Target == "/health";
        var timeout = isProbe ? ProbeTimeout : options.LeaderTimeout;
        var startedAt = time.GetTimestamp();
        var remaining = timeout;
        var history = new AttemptHistory();
        var afterIndex = 0L;
        long? lostTerm = null;
        long? attemptedAt = null;
        var hasStalled = false;
        Attempt? previous = null;
        while (remaining > TimeSpan.Zero
            && await WaitForLeaderAsync(remaining, attemptedAt, context.RequestAborted) is { } leader)
        {
            // The log of a recovered cluster can be shorter than that of the first attempt.
            afterIndex = Math.Min(history.IsInDoubt ? afterIndex : long.MaxValue, leader.CommitIndex);
            var relayed = request.IsRecoverable ? history.StartAttempt(leader, afterIndex) : null;
            attemptedAt = time.GetTimestamp();
            var attempt = await TryRelayAsync(
                context, request, leader, relayed, hasDeadline: request.IsForKeys && !hasStalled);
            if (attempt == Attempt.Answered)
            {
                return;
            }

            if (attempt is Attempt.LogCompacted or Attempt.Refused)
            {
                var isRefused = attempt == Attempt.Refused;
                await ReportUnknownOutcomeAsync(
                    context, isRefused ? UnknownOutcomeReason.Refused : UnknownOutcomeReason.LogCompacted);
                return;
            }

            hasStalled |= attempt == Attempt.Stalled;
            if (attempt != Attempt.Stalled)
            {
                tracker.ReportFailure(leader);
            }

            if (attempt != Attempt.NotExecuted && !request.IsRead)
            {
                history.OnInDoubt(leader);
                if (relayed is null)
                {
                    await ReportUnknownOutcomeAsync(context, UnknownOutcomeReason.Unsupported);
                    return;
                }
            }

            if (attempt == Attempt.Lost && !history.TryRecordLoss(leader))
            {
                logger.RequestNotRepeated("HTTP", $"{context.Connection.RemoteIpAddress}", leader.NodeId);
                await (request.IsRead
                    ? NotRepeated().ExecuteAsync(context)
                    : ReportUnknownOutcomeAsync(context, UnknownOutcomeReason.RepeatedLoss));
                return;
            }

            // The time that a leader has had the request was not spent waiting for one.
            var isNewLoss = attempt is Attempt.Lost or Attempt.InDoubt && !isProbe && lostTerm != leader.Term;
            if (isNewLoss || attempt == Attempt.Stalled || previous == Attempt.Stalled)
            {
                startedAt = time.GetTimestamp();
            }

            if (isNewLoss)
            {
                lostTerm = leader.Term;
            }

            previous = attempt;
            remaining = timeout - time.GetElapsedTime(startedAt);
        }

        if (history.IsInDoubt)
        {
            await ReportUnknownOutcomeAsync(context, UnknownOutcomeReason.NoLeader);
            return;
        }

        if (!isProbe)
        {
            metrics.Http.RecordTimeout();
        }

        await (isProbe ? Unhealthy() : NoLeader()).ExecuteAsync(context);
    }

    public void Dispose() => _pool?.Dispose();

    private static HttpMessageInvoker CreateClient(ProxyOptions options, TimeSpan silenceTimeout)
    {
        var handler = LeaderTracker.CreateHandler(options);
        handler.RequestHeaderEncodingSelector = static (_, _) => Encoding.Latin1; // As Kestrel has decoded them.
        handler.MaxResponseDrainSize = CopyBufferBytes; // An abandoned stream must release the node's resources.
        handler.ResponseDrainTimeout = TimeSpan.FromMilliseconds(100);
        handler.ConnectCallback = async (context, canceled) =>
        {
            var url = context.InitialRequestMessage.RequestUri!;
            var stream = await TcpStreams.ConnectAsync(context.DnsEndPoint, poller: null, silenceTimeout, canceled);
            return url.Scheme == Uri.UriSchemeHttps && options.Certificates is { } certificates
                ? await certificates.ConnectAsync(stream, url.Authority, url.Host, protocol: null, canceled)
                : stream;
        };
        return new HttpMessageInvoker(handler);
    }

    private static bool IsUpload(HttpRequestMessage message) =>
        message.Content?.Headers.ContentLength > MaxSmallBodyBytes;

    private static TimeSpan GetStallTimeout(HttpRequestMessage message, Upstream leader) =>
        leader.Claim.WriteTimeout + StallMargin + (IsUpload(message) ? UploadSilenceTimeout : TimeSpan.Zero);

    // HttpClient also throws a bare SocketException, if a connection is reset just after it was accepted.
    private static bool IsConnectionFailure(Exception e) => e is HttpRequestException || e.IsConnectionFailure();

    // A write whose response breaks off can be recovered only if the client has none of it. The response repeats the
    // request's value, and is streamed if there is no room for that.
    private static async ValueTask BufferAsync(
        HttpContext context, HttpResponseMessage response, CancellationToken cancellationToken)
    {
        try
        {
            var bytes = response.Content.Headers.ContentLength ?? context.Request.ContentLength ?? 0;
            if (HttpMemory.Of(context).TryHoldResponse(RelayBytes + bytes))
            {
                await response.Content.LoadIntoBufferAsync(cancellationToken);
            }
        }
        catch
        {
            response.Dispose();
            throw;
        }
    }

    // Returns null if the client gets the response.
    private static Attempt? FindReasonToWithhold(HttpResponseMessage response, RelayAttempt? relayed)
    {
        var headers = response.Headers.NonValidated;
        var outcome = headers.TryGetValues(ApiHeaders.AttemptOutcome, out var values) ? values.ToString() : null;
        return outcome switch
        {
            _ when headers.Contains(ApiHeaders.NotLeader) => Attempt.NotExecuted,
            AttemptOutcomes.InDoubt => Attempt.InDoubt,
            AttemptOutcomes.LogCompacted => Attempt.LogCompacted,

            // This response says nothing of the earlier attempts.
            null when relayed is { NeedsRecovery: true } =>
                response.StatusCode == HttpStatusCode.ServiceUnavailable ? Attempt.NotExecuted : Attempt.Refused,
            _ => null,
        };
    }

    // A 503 would invite the client to retry.
    private static ApiProblem NotRepeated() => new(
        StatusCodes.Status502BadGateway,
        "The leader was lost repeatedly with this request in flight, so it is not sent again. Nothing was written.");

    // The span of the wait includes the attempt that has failed, if there was one.
    private async ValueTask<Upstream?> WaitForLeaderAsync(
        TimeSpan timeout, long? attemptedAt, CancellationToken aborted)
    {
        var startedAt = attemptedAt ?? (tracker.Current is null ? time.GetTimestamp() : null);
        var leader = await tracker.WaitForLeaderAsync(timeout, aborted);
        if (startedAt is not null && Activity.Current is { IsAllDataRequested: true } request)
        {
            ProxyTracing.RecordWait(request.Context, time.GetElapsedTime(startedAt.Value), leader?.NodeId);
        }

        return leader;
    }

    private Task ReportUnknownOutcomeAsync(HttpContext context, UnknownOutcomeReason reason)
    {
        const string Detail = "The leader was lost with the request in flight, and its outcome could not be "
            + "established. The write may or may not take effect; read the key with latest=true, "
            + $"or repeat the write if it has an {ApiHeaders.IdempotencyKey}.";
        metrics.Http.RecordUnknownOutcome(reason);
        return (ApiProblem.Unavailable(Detail) with { Outcome = ApiProblem.UnknownOutcome }).ExecuteAsync(context);
    }

    private ApiProblem NoLeader() => ApiProblem.WriteRejected(
        $"No leader was reachable for {options.LeaderTimeout.TotalSeconds:0.###} s. "
        + "Retry in a moment, and check GET /replication on a node if this persists.");

    // Each leader gets new connections. The idle ones to a machine that has vanished never close, and would swallow
    // requests when its node comes back under the same name and leads again. Requests in flight survive the disposal.
    private ConnectionPool GetPool(Upstream leader)
    {
        if (_pool is { } pool && pool.Leader == leader)
        {
            return pool;
        }

        lock (_gate)
        {
            if (_pool?.Leader != leader)
            {
                leader.Retired.ThrowIfCancellationRequested();
                _pool?.Dispose();
                _pool = new ConnectionPool(
                    leader,
                    CreateClient(options, TcpKeepAlive.SilenceTimeout),
                    CreateClient(options, UploadSilenceTimeout));
            }

            return _pool;
        }
    }

    // A middlebox that has lost one connection has probably lost the idle ones too.
    private void DiscardPool(ConnectionPool? pool)
    {
        lock (_gate)
        {
            if (_pool == pool)
            {
                pool?.Dispose();
                _pool = null;
            }
        }
    }

    // Only the leader can check credentials. Until it has, a connection competes with those of anonymous clients.
    private async Task<bool> TryLogInAsync(HttpContext context)
    {
        var ticket = context.GetTicket();
        ticket.SuspendDeadline();
        var startedAt = time.GetTimestamp();
        while (options.LeaderTimeout - time.GetElapsedTime(startedAt) is { Ticks: > 0 } remaining
            && await tracker.WaitForLeaderAsync(remaining, context.RequestAborted) is { } leader)
        {
            using var response = await TrySendLoginAsync(context, leader);
            if (response is null || response.Headers.NonValidated.Contains(ApiHeaders.NotLeader))
            {
                tracker.ReportFailure(leader);
                continue;
            }

            ticket.RestartDeadline();
            if (response.Headers.NonValidated.TryGetValues(HeaderNames.WWWAuthenticate, out var challenge))
            {
                const string Detail = "The user name and password are missing or wrong. Send them with Basic "
                    + "authentication, or send the default user's password as 'Authorization: Bearer PASSWORD'.";
                throw new ApiException(
                    new ApiProblem(StatusCodes.Status401Unauthorized, Detail) { Challenge = challenge.ToString() });
            }

            return response.Headers.NonValidated.Contains(ApiHeaders.Authenticated)
                && ticket.TryAdmit(isOperator: false);
        }

        metrics.Http.RecordTimeout();
        throw new ApiException(NoLeader());
    }

    private async Task<HttpResponseMessage?> TrySendLoginAsync(HttpContext context, Upstream leader)
    {
        var url = new Uri(leader.Claim.Address, ApiHeaders.LoginPath);
        using var message = new HttpRequestMessage(HttpMethod.Get, url);
        RelayedHeaders.CopyRequest(context, message);
        using var abandon = new LinkedTimeout(time, context.RequestAborted, leader.Retired);
        abandon.CancelAfter(StallMargin); // A login waits for no quorum.
        ConnectionPool? pool = null;
        try
        {
            pool = GetPool(leader);
            return await SendAsync(context, message, pool, abandon.Token);
        }
        catch (Exception e) when (IsConnectionFailure(e) && !context.RequestAborted.IsCancellationRequested)
        {
            DiscardPool(abandon.IsCancellationRequested ? pool : null);
            return null;
        }
    }

    private async Task<HttpResponseMessage> SendAsync(
        HttpContext context, HttpRequestMessage message, ConnectionPool pool, CancellationToken abandoned)
    {
        message.Headers.TryAddWithoutValidation(ApiHeaders.Proxy, options.PeerToken ?? "");
        var response = await (IsUpload(message) ? pool.UploadClient : pool.Client).SendAsync(message, abandoned);
        if (response.Headers.NonValidated.Contains(ApiHeaders.GuessFailed))
        {
            context.OnGuessFailed();
        }

        return response;
    }

    private async Task<Attempt> TryRelayAsync(
        HttpContext context, RelayedRequest request, Upstream leader, RelayAttempt? relayed, bool hasDeadline)
    {
        using var message = request.CreateMessage(leader.Claim.Address, relayed);
        using var abandon = new LinkedTimeout(time, context.RequestAborted);
        abandon.CancelAfter(hasDeadline ? GetStallTimeout(message, leader) : Timeout.InfiniteTimeSpan);
        ConnectionPool? pool = null;
        HttpResponseMessage response;
        try
        {
            await using var retirement = leader.Retired.Register(() => abandon.CancelAfter(
                RelayedRequest.IsSent(message) && !leader.HasVanished ? RetirementTimeout : default));
            pool = GetPool(leader);
            response = await SendAsync(context, message, pool, abandon.Token);
            await (relayed is null ? ValueTask.CompletedTask : BufferAsync(context, response, abandon.Token));
        }
        catch (Exception e) when (IsConnectionFailure(e) && !context.RequestAborted.IsCancellationRequested)
        {
            var isStalled = abandon.IsCancellationRequested && !leader.Retired.IsCancellationRequested;
            DiscardPool(isStalled ? pool : null);
            return !RelayedRequest.IsSent(message) ? Attempt.NotExecuted : isStalled ? Attempt.Stalled : Attempt.Lost;
        }

        using (response)
        {
            if (FindReasonToWithhold(response, relayed) is { } withheld)
            {
                return withheld;
            }

            if (relayed is { NeedsRecovery: true })
            {
                metrics.Http.RecordRecovery();
            }

            context.Response.StatusCode = (int)response.StatusCode;
            RelayedHeaders.CopyResponse(response, context.Response.Headers);

            // The request has been executed, so a client without room gets its response. It only cannot stay.
            if (response.Headers.NonValidated.Contains(ApiHeaders.Authenticated)
                && !context.GetTicket().TryAdmit(isOperator: false))
            {
                context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
            }

            await CopyBodyAsync(response.Content, context, leader, isWrite: !request.IsRead);
            return Attempt.Answered;
        }
    }

    private async Task CopyBodyAsync(HttpContent content, HttpContext context, Upstream leader, bool isWrite)
    {
        // An event stream has no end of its own. It ends with its leader or this proxy, and the client resumes it with
        // Last-Event-ID. A download continues for as long as its node keeps sending.
        var isEventStream = context.Response.ContentType == MediaTypeNames.Text.EventStream;
        using var eventsEnd = isEventStream
            ? CancellationTokenSource.CreateLinkedTokenSource(
                context.RequestAborted, leader.Retired, lifetime.ApplicationStopping)
            : null;
        var buffer = ArrayPool<byte>.Shared.Rent(CopyBufferBytes);
        try
        {
            await using var body = await content.ReadAsStreamAsync(context.RequestAborted);
            while (await ReadAsync(body) is > 0 and var count)
            {
                await context.Response.Body.WriteAsync(buffer.AsMemory(0, count), context.RequestAborted);
            }
        }
        catch (Exception e) when (IsConnectionFailure(e))
        {
            if (isWrite && !context.RequestAborted.IsCancellationRequested)
            {
                metrics.Http.RecordUnknownOutcome(UnknownOutcomeReason.PartialReply);
            }

            if (!isEventStream)
            {
                context.Abort(); // The client must not mistake a truncated body for a complete one.
            }
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }

        async ValueTask<int> ReadAsync(Stream body)
        {
            if (eventsEnd is not null)
            {
                return await body.ReadAsync(buffer, eventsEnd.Token);
            }

            using var stalled = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
            await using var retirement = leader.Retired.Register(() => stalled.CancelAfter(options.LeaderTimeout));
            return await body.ReadAsync(buffer, stalled.Token);
        }
    }

    private sealed record ConnectionPool(Upstream Leader, HttpMessageInvoker Client, HttpMessageInvoker UploadClient)
        : IDisposable
    {
        public void Dispose()
        {
            Client.Dispose();
            UploadClient.Dispose();
        }
    }
}
