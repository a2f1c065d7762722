using Microsoft.AspNetCore.Mvc;
using Microsoft.Net.Http.Headers;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>
/// What the OpenAPI document cannot see by itself, because the node reads it by itself: the key in a path, JSON bodies.
/// (<c>Accepts</c> would do for a body, but routing acts on it too, and answers 415 where the contract says 422.)
/// </summary>
internal static class OpenApiExtensions
{
    /// <summary>Adds the document at <c>/openapi/v1.json</c>.</summary>
    public static void AddOpenApiDocument(this IServiceCollection services) => services.AddOpenApi(options => options
        .AddDocumentTransformer((document, _, _) =>
        {
            document.Info.Title = "KvStore";
            document.Info.Description =
                "A node of a replicated key-value store. Errors are problem details (RFC 9457) with one sentence in `detail`.";
            const string Secret = "CLUSTER_SECRET; a node without one lets everybody in.";
            document.AddComponent(
                ClusterSecret.SecuritySchemeName,
                new OpenApiSecurityScheme { Type = SecuritySchemeType.Http, Scheme = "bearer", Description = Secret });
            return Task.CompletedTask;
        })
        .AddOperationTransformer(async (operation, context, stopping) =>
        {
            var schema = await context.GetOrCreateSchemaAsync(typeof(ApiProblem), cancellationToken: stopping);
            (operation.Responses ??= [])["default"] =
                new OpenApiResponse { Description = "Any error.", Content = Content(ApiProblem.MediaType, schema) };
        })
        .AddSchemaTransformer((schema, context, _) =>
        {
            // A member without a value is left out of an answer.
            var members = context.JsonTypeInfo.Properties.Where(member => member.IsGetNullable);
            schema.Required?.ExceptWith(members.Select(member => member.Name));
            return Task.CompletedTask;
        }));

    /// <summary>The endpoint takes the key out of the path; see <see cref="RequestRewriting"/>.</summary>
    public static RouteHandlerBuilder WithKeyInPath(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter("key", ParameterLocation.Path, "The key: any text, percent-encoded once.");

    /// <summary>The endpoint takes conditions; see <see cref="Precondition"/>.</summary>
    public static RouteHandlerBuilder WithPreconditionHeaders(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter(
            HeaderNames.IfMatch,
            ParameterLocation.Header,
            "The `ETag` that the value must have, a list, or `*` for any.")
        .WithParameter(
            HeaderNames.IfNoneMatch,
            ParameterLocation.Header,
            "Those that it must not have; `*`: the key must have no value.");

    /// <summary>The endpoint takes the token of a session; see <see cref="SessionToken"/>.</summary>
    public static RouteHandlerBuilder WithSessionToken(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter(
            "after",
            ParameterLocation.Query,
            "The `token` of an earlier answer: this one holds all that was seen with that.")
        .WithParameter(SessionToken.HeaderName, ParameterLocation.Header, "The same, where there is no `after`.");

    /// <summary>The endpoint takes an <c>Idempotency-Key</c>.</summary>
    public static RouteHandlerBuilder WithIdempotencyKey(this RouteHandlerBuilder endpoint) => endpoint.WithParameter(
        WriteEndpoints.IdempotencyKeyHeader, ParameterLocation.Header,
        $"Names the write, in 1 to {WriteEndpoints.MaxIdempotencyKeyLength} characters: sent again with the same key, it is made once.");

    /// <summary>
    /// The endpoint reads a JSON object of the shape of <typeparamref name="TBody"/>; see <see cref="JsonBodyReader"/>.
    /// </summary>
    public static RouteHandlerBuilder WithJsonBody<TBody>(this RouteHandlerBuilder endpoint) => endpoint
        .WithMetadata(new RequestSizeLimitAttribute(WriteRequest.MaxBodyBytes))
        .AddOpenApiOperationTransformer(async (operation, context, stopping) =>
        {
            var schema = await context.GetOrCreateSchemaAsync(typeof(TBody), cancellationToken: stopping);
            operation.RequestBody =
                new OpenApiRequestBody { Required = true, Content = Content("application/json", schema) };
        });

    /// <summary>The endpoint reads a parameter by itself.</summary>
    public static RouteHandlerBuilder WithParameter(
        this RouteHandlerBuilder endpoint, string name, ParameterLocation place, string description) => endpoint
        .AddOpenApiOperationTransformer((operation, _, _) =>
        {
            var schema = new OpenApiSchema { Type = JsonSchemaType.String };
            var isRequired = place == ParameterLocation.Path;
            (operation.Parameters ??= []).Add(
                new OpenApiParameter
                {
                    Name = name,
                    In = place,
                    Required = isRequired,
                    Description = description,
                    Schema = schema
                });
            return Task.CompletedTask;
        });

    private static Dictionary<string, OpenApiMediaType> Content(string mediaType, OpenApiSchema schema) =>
        new() { [mediaType] = new() { Schema = schema } };
}
