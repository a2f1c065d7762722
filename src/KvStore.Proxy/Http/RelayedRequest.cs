using System.Net;
using KvStore.Transport;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Proxy;

/// <summary>A client's HTTP request, held in memory so that it can be offered to one leader after another.</summary>
internal sealed class RelayedRequest(HttpContext context)
{
    // A key can be any text, so dot segments and escapes must stay as they are (see RequestTarget).
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };

    private ReadOnlyMemory<byte> _body;

    /// <summary>The path and query, exactly as the client sent them.</summary>
    public string Target { get; } = RequestTarget.GetPathAndQuery(context).ToString();

    public bool IsRead => HttpMethods.IsGet(context.Request.Method) || HttpMethods.IsHead(context.Request.Method);

    /// <summary>Whether the request reads or writes keys.</summary>
    public bool IsForKeys => Target.StartsWith(RequestTarget.KeyPathPrefix, StringComparison.Ordinal)
        || context.Request.Path == "/keys"
        || context.Request.Path == "/batch";

    /// <summary>Whether the request writes keys, for which a leader logs a receipt.</summary>
    public bool IsRecoverable => !IsRead && IsForKeys;

    /// <summary>Receives the whole request.</summary>
    /// <param name="tryLogIn">See <see cref="HttpMemory.ReadBodyAsync"/>.</param>
    /// <exception cref="ApiException">404: the target is not a path. 413 or 503: the body does not fit.</exception>
    public static async ValueTask<RelayedRequest> ReadAsync(HttpContext context, Func<Task<bool>> tryLogIn)
    {
        var request = new RelayedRequest(context);
        if (!request.Target.StartsWith('/') || HttpMethods.IsConnect(context.Request.Method))
        {
            throw new ApiException(ApiProblem.NotFound);
        }

        // The node refuses the fields in the body of a read, which must therefore reach it too.
        if (!request.IsRead || context.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody)
        {
            var isAdmitted = context.GetTicket().IsAdmitted;
            request._body = await HttpMemory.Of(context).ReadBodyAsync(context, copies: 1, isAdmitted, tryLogIn);
        }

        return request;
    }

    /// <summary>Returns whether the node may have received any part of a message.</summary>
    public static bool IsSent(HttpRequestMessage message) => message.Content is TrackedContent { IsSent: true };

    /// <summary>Creates the message for one attempt.</summary>
    public HttpRequestMessage CreateMessage(Uri node, RelayAttempt? attempt)
    {
        var url = new Uri($"{node.Scheme}://{node.Authority}{Target}", Verbatim);
        var message = new HttpRequestMessage(HttpMethod.Parse(context.Request.Method), url)
        {
            // Even a request without a body has content: HttpClient silently resends one that has none if its
            // connection breaks.
            Content = new TrackedContent(_body),
        };
        RelayedHeaders.CopyRequest(context, message);
        if (attempt is not null)
        {
            message.Headers.TryAddWithoutValidation(ApiHeaders.Attempt, attempt.Format());
        }

        return message;
    }

    /// <summary>
    /// The body of a request. HttpClient asks for it once it has a connection, and before it sends the headers.
    /// </summary>
    private sealed class TrackedContent(ReadOnlyMemory<byte> body) : HttpContent
    {
        public volatile bool IsSent;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        protected override Task SerializeToStreamAsync(
            Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            IsSent = true;
            return stream.WriteAsync(body, cancellationToken).AsTask();
        }

        protected override bool TryComputeLength(out long length)
        {
            length = body.Length;
            return true;
        }
    }
}
