using System.Security.Cryptography;
using KvStore.Node.Configuration;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>What keeps everybody but a cluster's own nodes and people from administering it.</summary>
internal static class ClusterSecret
{
    public const string SecuritySchemeName = "cluster-secret";

    private const string Scheme = "Bearer ";

    private static readonly ApiProblem Refusal = new(
        StatusCodes.Status401Unauthorized,
        "This call needs the cluster secret: send it as 'Authorization: Bearer <CLUSTER_SECRET>'.")
    {
        Challenge = "Bearer",
    };

    /// <summary>
    /// The endpoint lets only those in who have the secret. Where none is configured, everybody has it who may do
    /// everything with keys.
    /// </summary>
    public static RouteHandlerBuilder RequireClusterSecret(this RouteHandlerBuilder endpoint) => endpoint
        .AddEndpointFilter((context, next) =>
            IsPresented(context.HttpContext)
                    || (IsPresentedOrNotConfigured(context.HttpContext)
                        && !Caller.Authenticate(context.HttpContext).IsRestricted)
                ? next(context) : new(Refusal))
        .AddOpenApiOperationTransformer((operation, context, _) =>
        {
            operation.Security =
            [
                new OpenApiSecurityRequirement
                {
                    [new OpenApiSecuritySchemeReference(SecuritySchemeName, context.Document)] = []
                }
            ];
            return Task.CompletedTask;
        });

    /// <summary>Whether a request shows the secret, or there is none.</summary>
    public static bool IsPresentedOrNotConfigured(HttpContext context) =>
        SecretOf(context) is null || IsPresented(context);

    /// <summary>Whether there is a secret, and a request shows it.</summary>
    public static bool IsPresented(HttpContext context)
    {
        var header = context.Request.Headers.Authorization.ToString();
        return SecretOf(context) is { } secret && header.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            && CryptographicOperations.FixedTimeEquals(
                Encoding.UTF8.GetBytes(header[Scheme.Length..].Trim()), Encoding.UTF8.GetBytes(secret));
    }

    private static string? SecretOf(HttpContext context) =>
        context.RequestServices.GetRequiredService<NodeOptions>().ClusterSecret;
}
