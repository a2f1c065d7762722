using System.Security.Cryptography;
using KvStore.Node.Configuration;
using KvStore.Transport;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>Authenticates peers and operators, which present <c>CLUSTER_SECRET</c> as a bearer token.</summary>
internal static class ClusterSecret
{
    /// <summary>The name of the security scheme in the OpenAPI document.</summary>
    public const string SecuritySchemeName = "cluster-secret";

    private const string BearerPrefix = "Bearer ";

    private static readonly ApiProblem Unauthorized = new(
        StatusCodes.Status401Unauthorized,
        "This endpoint requires the cluster secret. Send it as 'Authorization: Bearer <CLUSTER_SECRET>'.")
    {
        Challenge = "Bearer",
    };

    /// <summary>
    /// Restricts endpoints to requests that present the secret. If no secret is configured, they admit only
    /// callers whose ACL user is unrestricted.
    /// </summary>
    public static TBuilder RequireClusterSecret<TBuilder>(this TBuilder endpoints)
        where TBuilder : IEndpointConventionBuilder => endpoints
        .WithMetadata(DeferredRefusal.Metadata)
        .AddEndpointFilter((context, next) =>
        {
            if (!IsOperator(context.HttpContext))
            {
                return new ValueTask<object?>(Unauthorized);
            }

            DeferredRefusal.ThrowIfStored(context.HttpContext);
            return HttpAdmission.TryAdmit(context.HttpContext, isOperator: true)
                ? next(context)
                : throw HttpAdmission.CreateRefusal(context.HttpContext);
        })
        .AddOpenApiOperationTransformer((operation, context, _) =>
        {
            var scheme = new OpenApiSecuritySchemeReference(SecuritySchemeName, context.Document);
            operation.Security = [new OpenApiSecurityRequirement { [scheme] = [] }];
            return Task.CompletedTask;
        });

    /// <summary>Repeats the check of <see cref="RequireClusterSecret"/> after a wait.</summary>
    /// <exception cref="ApiException">401: the caller's user has lost its permissions.</exception>
    public static void ThrowIfNotOperator(HttpContext context)
    {
        if (!IsOperator(context))
        {
            throw new ApiException(Unauthorized);
        }
    }

    /// <summary>Returns whether a secret is configured and the request presents it.</summary>
    public static bool IsPresented(HttpContext context) => HasBearerToken(context, GetSecret(context));

    /// <summary>Returns whether the request has the given bearer token. No request has a null token.</summary>
    public static bool HasBearerToken(HttpContext context, string? secret)
    {
        var header = context.Request.Headers.Authorization.ToString();
        if (secret is null || !header.StartsWith(BearerPrefix, StringComparison.OrdinalIgnoreCase))
        {
            return false;
        }

        var token = header[BearerPrefix.Length..].Trim();
        return CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(token), Encoding.UTF8.GetBytes(secret));
    }

    private static bool IsOperator(HttpContext context) =>
        GetSecret(context) is null ? Caller.IsAdministrator(context) : IsPresented(context);

    private static string? GetSecret(HttpContext context) =>
        context.RequestServices.GetRequiredService<NodeOptions>().ClusterSecret;
}
