using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace KvStore.Transport;

/// <summary>Puts a server's connections and HTTP requests under its <see cref="Admission"/>.</summary>
public static class AdmissionExtensions
{
    private const int MaxRejectedRequests = 256;

    // What is left of the last response is at most the transport's buffer.
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gives each HTTP connection a ticket. This must follow any middleware that opens its <see cref="MemoryAccount"/>.
    /// </summary>
    public static void UseAdmission(this ListenOptions endpoint)
    {
        var admission = endpoint.ApplicationServices.GetRequiredService<Admission>();
        var budget = endpoint.ApplicationServices.GetRequiredService<MemoryBudget>();
        endpoint.Use(next =>
        {
            // Only by now has Kestrel decided on TLS, and only the endpoint's name tells.
            var isTls = endpoint.ToString()!.StartsWith("https:", StringComparison.Ordinal);
            var serve = isTls ? ChargeHandshakes(next, TlsHandshake.CreateTurns(budget)) : next;
            return connection => ServeConnectionAsync(admission, connection, serve);
        });
    }

    /// <summary>
    /// Adds the middleware that keeps the deadlines and slows down failed logins. It must see the final status of each
    /// response, and so precedes the exception handler.
    /// </summary>
    /// <param name="proxyToken">What a proxy presents in <see cref="ApiHeaders.Proxy"/>; null to trust none.</param>
    public static void UseAdmission(this IApplicationBuilder app, string? proxyToken) => app.Use(next => context =>
    {
        var ticket = context.GetTicket();
        return ticket.IsAdmitted && context.Request.Headers.Authorization.Count == 0
            ? next(context)
            : ServeAsync(context, next, ticket, proxyToken);
    });

    /// <summary>Returns the ticket of a connection that has entered.</summary>
    public static AdmissionTicket GetTicket(this ConnectionContext connection) =>
        connection.Features.GetRequiredFeature<AdmissionTicket>();

    /// <summary>Returns the ticket of a request's connection.</summary>
    public static AdmissionTicket GetTicket(this HttpContext context) =>
        context.Features.GetRequiredFeature<AdmissionTicket>();

    /// <summary>
    /// Counts a request's credentials as a failed login, because a response other than 401 shows that they are not the
    /// cluster secret. A trusted proxy is told to count it against its client.
    /// </summary>
    public static void OnGuessFailed(this HttpContext context)
    {
        var ticket = context.GetTicket();
        if (!ticket.IsFromTrustedProxy)
        {
            ticket.OnGuessFailed(context.Request.Headers.Authorization.ToString());
        }
        else if (!context.Response.HasStarted)
        {
            // The exception handler clears the headers that have been set before.
            context.Response.OnStarting(() =>
            {
                context.Response.Headers[ApiHeaders.GuessFailed] = "true";
                return Task.CompletedTask;
            });
        }
    }

    /// <summary>Serves an HTTP connection, which keeps its ticket until the client has read the last output.</summary>
    internal static async Task ServeConnectionAsync(
        Admission admission, ConnectionContext connection, ConnectionDelegate next)
    {
        using var ticket = admission.Enter(connection);
        try
        {
            await next(connection);
        }
        finally
        {
            // Kestrel would dispose the connection only after the ticket, and without a deadline.
            var closing = connection.DisposeAsync().AsTask();
            await closing.WaitAsync(CloseTimeout, admission.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!closing.IsCompleted)
            {
                connection.Abort();
            }

            await closing;
        }
    }

    // Kestrel does not report the end of a handshake, so the first request stands for it.
    private static ConnectionDelegate ChargeHandshakes(ConnectionDelegate next, SemaphoreSlim turns) =>
        async connection =>
        {
            using var handshake = new TlsHandshake(connection);
            try
            {
                _ = await handshake.StartAsync(turns); // Kestrel refuses what is not TLS.
            }
            catch (Exception e) when (e is IOException or OperationCanceledException)
            {
                return;
            }

            connection.Features.GetRequiredFeature<HttpMemory>().Handshake = handshake;
            await next(connection);
        };

    // Probes and scrapers never authenticate. So the deadline covers only the first head and each body, and Kestrel's
    // timeouts the rest of such a connection's life.
    private static async Task ServeAsync(
        HttpContext context, RequestDelegate next, AdmissionTicket ticket, string? proxyToken)
    {
        if (!ticket.IsAdmitted)
        {
            ticket.Renew();
            ticket.SuspendDeadline();
            context.Response.OnStarting(CloseAfterTooManyRejections, context);
        }

        try
        {
            var isLogin = await WaitForLoginAsync(context.Request.Headers, ticket, proxyToken);
            if (!ticket.IsAdmitted && context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody == true)
            {
                ticket.RestartDeadline();
            }

            await next(context);
            if (isLogin && context.Response.Headers.WWWAuthenticate.Count > 0)
            {
                ticket.OnLoginFailed();
            }
        }
        catch (OperationCanceledException) when (ticket.Dropped.IsCancellationRequested)
        {
            context.Abort();
        }
        finally
        {
            ticket.SuspendDeadline();
        }
    }

    // Returns whether this server is the one to slow the client down. A proxy does so itself: here, all of its clients
    // share one address and a few connections.
    private static async ValueTask<bool> WaitForLoginAsync(
        IHeaderDictionary headers, AdmissionTicket ticket, string? proxyToken)
    {
        if ((string?)headers.Authorization is not { Length: > 0 } credentials)
        {
            return false;
        }

        ticket.IsFromTrustedProxy = proxyToken is not null
            && (string?)headers[ApiHeaders.Proxy] is { Length: > 0 } presented
            && await ticket.AuthenticateProxyAsync(presented, proxyToken);
        if (ticket.IsFromTrustedProxy)
        {
            return false;
        }

        await ticket.WaitForLoginAsync(credentials);
        return true;
    }

    // A server error does not count, because that is what a probe gets from a node that is not ready.
    private static Task CloseAfterTooManyRejections(object state)
    {
        var context = (HttpContext)state;
        var ticket = context.GetTicket();
        var isRejected = context.Response.StatusCode
            is >= StatusCodes.Status400BadRequest and < StatusCodes.Status500InternalServerError;
        if (isRejected && !ticket.IsAdmitted && ++ticket.RejectedRequestCount >= MaxRejectedRequests)
        {
            context.Response.Headers.Connection = "close";
        }

        return Task.CompletedTask;
    }
}
