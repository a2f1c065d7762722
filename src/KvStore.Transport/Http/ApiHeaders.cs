using System.Collections.Immutable;

namespace KvStore.Transport;

/// <summary>The headers that the HTTP API defines.</summary>
public static class ApiHeaders
{
    /// <summary>The request and response header that carries a session token.</summary>
    public const string SessionToken = "KvStore-Token";

    /// <summary>The header in which a client identifies a write, so that a retry is applied only once.</summary>
    public const string IdempotencyKey = "Idempotency-Key";

    /// <summary>
    /// The response header by which a node says that it executed nothing because it is not the leader, or is giving up
    /// that role. The primary endpoint then sends the request to the next leader.
    /// </summary>
    public const string NotLeader = "KvStore-Not-Leader";

    /// <summary>
    /// The request header by which a proxy identifies itself, with the peers' token if it has one. It gives the request
    /// no permissions.
    /// </summary>
    public const string Proxy = "KvStore-Proxy";

    /// <summary>The request header by which a proxy says that its client is on another machine.</summary>
    public const string RemoteClient = "KvStore-Remote-Client";

    /// <summary>The request header in which a proxy sends the formatted <c>RelayAttempt</c> of a write.</summary>
    public const string Attempt = "KvStore-Attempt";

    /// <summary>The response header by which a node tells what has become of an <see cref="Attempt"/>.</summary>
    /// <remarks>Its value is one of the <see cref="AttemptOutcomes"/>.</remarks>
    public const string AttemptOutcome = "KvStore-Attempt-Outcome";

    /// <summary>The response header by which a node tells a proxy that the client has authenticated.</summary>
    public const string Authenticated = "KvStore-Authenticated";

    /// <summary>The path at which a proxy gets <see cref="Authenticated"/> for a request that has no effect.</summary>
    public const string LoginPath = "/login";

    /// <summary>The response header by which a node tells a proxy to count a failed login without a 401.</summary>
    public const string GuessFailed = "KvStore-Guess-Failed";

    /// <summary>
    /// The conditional request headers that guard against a lost update. Caches add <c>If-Modified-Since</c> and
    /// <c>If-Range</c> by themselves, and the whole response is a right answer to those.
    /// </summary>
    public static ImmutableArray<string> Conditional { get; } = ["If-Match", "If-None-Match", "If-Unmodified-Since"];
}
