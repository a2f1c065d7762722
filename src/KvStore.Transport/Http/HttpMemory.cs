using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Transport;

/// <summary>
/// Charges an HTTP connection's <see cref="MemoryAccount"/> for the head, the body and the response of its current
/// request. HTTP/1.1 has one request at a time, and only that request may call the public methods.
/// </summary>
/// <param name="input">The input of a connection from <c>ListenerFactory</c>.</param>
public sealed class HttpMemory(MemoryAccount account, PipeReader input)
{
    // A byte of the target is kept as UTF-16 up to three times: raw, as the path or query, and decoded or relayed.
    private const int HeadCopies = 6;

    // An ordinary head is part of MemoryBudget.ConnectionBytes, so it never touches the budget's lock.
    private const int FreeHeadBytes = 2 << 10;
    private const int MaxHeadBytes = ApiLimits.MaxTargetBytes + ApiLimits.MaxHeaderBytes;

    // A body or a response of this size never waits.
    private const int SmallBytes = 64 << 10;

    private readonly SocketReader _input = (SocketReader)input;
    private MemoryCharge _body = new(account, MemoryUse.Request);
    private MemoryCharge _response = new(account, MemoryUse.Commands);
    private int _lastRequestTurn;

    // Kestrel reads a chunked body on another thread, so these are protected by _gate.
    private readonly Lock _gate = new();
    private MemoryCharge _heads = new(account, MemoryUse.Input);
    private long _lastHeadBytes; // Kestrel keeps the strings of one request, to reuse them for the next.
    private long _nextHeadBytes; // Negative while the last request's body has yet to be consumed.

    /// <summary>The account of the connection.</summary>
    public MemoryAccount Account => account;

    /// <summary>The connection's TLS handshake, until the first request shows that it has ended.</summary>
    internal TlsHandshake? Handshake { get; set; }

    // The margin is for the connection's other buffers.
    private long MaxUnauthenticatedBytes => account.Budget.UnauthenticatedBytes - SmallBytes;

    /// <summary>Returns the memory of a request's connection.</summary>
    public static HttpMemory Of(HttpContext context) => context.Features.GetRequiredFeature<HttpMemory>();

    /// <summary>Receives the whole body, which stays charged until the request has ended.</summary>
    /// <param name="copies">How many times its size the body occupies while the request is being served.</param>
    /// <param name="isAdmitted">Whether the connection has authenticated, and so may make others wait or leave.</param>
    /// <param name="tryLogIn">
    /// Called once if the body turns out to be large and the connection is not admitted. Returns whether it now is.
    /// </param>
    /// <exception cref="ApiException">413: the body is too large. 503: there is no room for it.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> ReadBodyAsync(
        HttpContext context, int copies, bool isAdmitted, Func<Task<bool>>? tryLogIn = null)
    {
        // Without a limit of its own, Kestrel drains a rejected body, so that a client that is still sending sees why.
        context.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = null;
        var declaredBytes = context.Request.ContentLength;
        ThrowIfTooLarge(declaredBytes ?? 0);
        var reader = context.Request.BodyReader;
        byte[] body = [];
        var count = 0;
        for (var isComplete = false; !isComplete;)
        {
            ReadResult result;
            try
            {
                result = await reader.ReadAsync(CancellationToken.None); // Closing the connection ends the read.
            }
            catch (ConnectionResetException)
            {
                context.Abort(); // Kestrel would try to drain the body, and log the failure as an error.
                throw;
            }

            try
            {
                CountHeadBytes(declaredBytes is null ? -result.Buffer.Length : 0);
                var receivedBytes = count + result.Buffer.Length;
                ThrowIfTooLarge(receivedBytes);
                if (receivedBytes > body.Length)
                {
                    var capacity = Math.Clamp(2L * body.Length, receivedBytes, declaredBytes ?? ApiLimits.MaxBodyBytes);
                    if (!isAdmitted && tryLogIn is not null && capacity * copies > SmallBytes)
                    {
                        isAdmitted = await tryLogIn();
                        tryLogIn = null;
                    }

                    if (isAdmitted)
                    {
                        // A large body is charged in full if possible, so that it never waits while it holds much.
                        var chargedBytes = capacity * copies > SmallBytes ? declaredBytes ?? capacity : capacity;
                        await ChargeBodyAsync(chargedBytes * copies, context.RequestAborted);
                    }
                    else
                    {
                        // The room to grow must not get a body refused that fits.
                        capacity = Math.Max(receivedBytes, Math.Min(capacity, MaxUnauthenticatedBytes / copies));
                        ChargeUnauthenticatedBody(capacity * copies);
                    }

                    Array.Resize(ref body, (int)capacity);
                }

                result.Buffer.CopyTo(body.AsSpan(count));
                count = (int)receivedBytes;
                isComplete = result.IsCompleted;
            }
            finally
            {
                reader.AdvanceTo(result.Buffer.End);
            }
        }

        _body.ChangeUse(MemoryUse.Commands);
        return body.AsMemory(0, count);

        void ThrowIfTooLarge(long bytes)
        {
            if (bytes > ApiLimits.MaxBodyBytes)
            {
                throw new ApiException(ApiProblem.BodyTooLarge(declaredBytes));
            }
        }
    }

    /// <summary>States the size of a response that is in memory. This can disconnect the largest holder.</summary>
    public void HoldResponse(long bytes) => _response.Set(bytes);

    /// <summary>Asks for room for a response, before it is produced.</summary>
    /// <returns>False if the response must wait for its turn, with <see cref="ReserveResponseAsync"/>.</returns>
    public bool TryHoldResponse(long bytes)
    {
        var missingBytes = bytes - _response.Bytes;
        if (missingBytes <= 0)
        {
            return true;
        }

        if (bytes > SmallBytes && account.Budget.WouldBeScarce(missingBytes))
        {
            return false;
        }

        _response.Set(bytes);
        return true;
    }

    /// <summary>Releases what the response holds, and waits until there is room for all of it.</summary>
    /// <exception cref="ApiException">503: there is no room.</exception>
    public async Task ReserveResponseAsync(long bytes, CancellationToken aborted)
    {
        ReleaseResponse();
        if (!await account.TryReserveAsync(MemoryUse.Commands, bytes, aborted))
        {
            var shortage = account.Budget.DescribeShortage("The response", bytes);
            throw new ApiException(ApiProblem.Unavailable($"{shortage} Retry in a moment, or raise the limit."));
        }

        _response.OnReserved(bytes);
    }

    /// <summary>Notes that the response is ready, so that from now on a lack of progress is the client's.</summary>
    public void OnSendingResponse() => _response.ChangeUse(MemoryUse.Output);

    /// <summary>Returns the memory of a response, or of a part that has been sent.</summary>
    public void ReleaseResponse()
    {
        _response.Set(0);
        _response.ChangeUse(MemoryUse.Commands);
    }

    /// <summary>Stops charging a connection that has become a peer's.</summary>
    public void Detach()
    {
        _input.OnConsumed = null;
        account.Dispose();
    }

    /// <summary>Gives an accepted connection its instance, before Kestrel reads from it.</summary>
    internal static void Attach(ConnectionContext connection)
    {
        var memory = new HttpMemory(connection.GetAccount(), connection.Transport.Input);
        memory.Account.Describe = () => $"the HTTP client at {connection.RemoteEndPoint}";
        connection.Features.Set(memory);

        // Kestrel consumes a head line by line, and does not tell what it has parsed until the head is complete.
        memory._input.OnConsumed = memory.CountHeadBytes;
    }

    /// <summary>The outermost middleware, which releases what a request holds when it ends.</summary>
    internal static async Task ServeAsync(HttpContext context, RequestDelegate next)
    {
        var memory = Of(context);
        memory.Handshake?.Dispose();
        memory.Handshake = null;
        memory.OnHeadParsed(context.Request.ContentLength ?? 0);
        try
        {
            // Kestrel would serve a whole pipeline while the thread's other clients wait.
            if (memory._lastRequestTurn == memory._input.TurnCount)
            {
                await new NextTurn();
            }

            memory._lastRequestTurn = memory._input.TurnCount;
            await next(context);
            memory._body.Set(0);

            // After an upgrade, the writer cannot tell.
            var writer = context.Response.BodyWriter;
            if (writer is { CanGetUnflushedBytes: true, UnflushedBytes: > SmallBytes and var unsentBytes })
            {
                // The transport is charged for what it is given, but TLS passes a response on one record at a time.
                var sending = writer.FlushAsync();
                memory.OnSendingResponse();
                memory.HoldResponse(context.Request.IsHttps ? unsentBytes : 0);
                await sending;
            }
        }
        finally
        {
            memory._body.Set(0);
            memory._body.ChangeUse(MemoryUse.Request);
            memory.ReleaseResponse();
        }
    }

    // Larger holders make way at once, so that the bodies which they leave unfinished delay nobody.
    private async ValueTask ChargeBodyAsync(long bytes, CancellationToken aborted)
    {
        if (bytes <= SmallBytes)
        {
            _body.Set(bytes);
        }
        else if (!_body.TrySet(bytes))
        {
            var missingBytes = bytes - _body.Bytes;
            if (!await account.TryReserveAsync(MemoryUse.Request, missingBytes, aborted))
            {
                var shortage = account.Budget.DescribeShortage("The request", bytes);
                throw new ApiException(ApiProblem.WriteRejected($"{shortage} Retry in a moment, or send less."));
            }

            _body.OnReserved(missingBytes);
        }
    }

    // A large body from an unknown sender takes only free memory, and only as it arrives. A small one is never
    // refused, or stalled clients could keep every new one from writing.
    private void ChargeUnauthenticatedBody(long bytes)
    {
        var budget = account.Budget;
        var freeBytes = budget.MaxReservedBytes - budget.UsedBytes;
        if (bytes > SmallBytes && (bytes - _body.Bytes > freeBytes || bytes > MaxUnauthenticatedBytes))
        {
            throw new ApiException(ApiProblem.WriteRejected(
                "There is no room for the request of a client that has not been admitted, which may take a quarter "
                + $"of {MemoryBudget.Setting}. Retry in a moment."));
        }

        _body.Set(bytes);
    }

    private void OnHeadParsed(long bodyBytes)
    {
        lock (_gate)
        {
            _lastHeadBytes = Math.Clamp(_nextHeadBytes, 0, MaxHeadBytes);
            _nextHeadBytes = -bodyBytes;
            UpdateHeadCharge();
        }
    }

    private void CountHeadBytes(long bytes)
    {
        lock (_gate)
        {
            _nextHeadBytes += bytes;
            UpdateHeadCharge();
        }
    }

    private void UpdateHeadCharge()
    {
        var bytes = _lastHeadBytes + Math.Clamp(_nextHeadBytes, 0, MaxHeadBytes);
        _heads.Set(HeadCopies * Math.Max(0, bytes - FreeHeadBytes));
    }
}
