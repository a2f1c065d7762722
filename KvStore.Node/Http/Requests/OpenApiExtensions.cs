using KvStore.Client;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.Net.Http.Headers;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>
/// Configures the OpenAPI document. Endpoints parse keys, headers and JSON bodies themselves instead of using parameter
/// binding, so those inputs are declared with these methods, for the generator and <see cref="EndpointInput"/>.
/// </summary>
internal static class OpenApiExtensions
{
    /// <summary>Registers the services that generate <c>/openapi/v1.json</c>.</summary>
    public static void AddOpenApiDocument(this IServiceCollection services) => services.AddOpenApi(options =>
    {
        options.OpenApiVersion = OpenApiSpecVersion.OpenApi3_1; // The API needs nothing of 3.2, which fewer tools read.
        options.CreateSchemaReferenceId =
            type => type.Type == typeof(Utf8Text) ? null : OpenApiOptions.CreateDefaultSchemaReferenceId(type);
        options.AddDocumentTransformer(DescribeApiAsync)
            .AddOperationTransformer(AddErrorResponseAsync)
            .AddSchemaTransformer(CorrectSchemaAsync);
    });

    /// <summary>Declares the key in the path, which <see cref="RequestRewriting"/> decodes.</summary>
    public static RouteHandlerBuilder WithKeyInPath(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter("key", ParameterLocation.Path, "The key: any UTF-8 text, percent-encoded once.")
        .WithMetadata(new EndpointInput.Parameter(KeyEncoding.KeyParameter, ParameterLocation.Query));

    /// <summary>Declares the parameter of <see cref="Caller.SelectDatabase"/>.</summary>
    public static RouteHandlerBuilder WithDatabase(this RouteHandlerBuilder endpoint) => endpoint.WithParameter(
        "db",
        ParameterLocation.Query,
        $"The number of the database, from 0 (the default) to {DatabaseCatalog.DatabaseCount - 1}.");

    /// <summary>Declares the headers of a <see cref="Precondition"/>.</summary>
    public static RouteHandlerBuilder WithPreconditionHeaders(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter(
            HeaderNames.IfMatch,
            ParameterLocation.Header,
            "Proceed only if the key has one of these ETags. `*` requires the key to exist.")
        .WithParameter(
            HeaderNames.IfNoneMatch,
            ParameterLocation.Header,
            "Proceed only if the key has none of these ETags. `*` requires the key not to exist.");

    /// <summary>Declares the query parameter and the header that carry a <see cref="SessionToken"/>.</summary>
    public static RouteHandlerBuilder WithSessionToken(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter(
            "after",
            ParameterLocation.Query,
            "The `token` of an earlier response. This response reflects every write that the earlier one did.")
        .WithParameter(
            ApiHeaders.SessionToken,
            ParameterLocation.Header,
            "The `token` of an earlier response, as an alternative to the `after` parameter.");

    /// <summary>Declares what all writes of keys have: an idempotency key, a session token and the response.</summary>
    public static RouteHandlerBuilder AsWrite(this RouteHandlerBuilder endpoint) => endpoint
        .WithParameter(
            ApiHeaders.IdempotencyKey,
            ParameterLocation.Header,
            $"A unique ID for this write, of 1 to {ApiLimits.MaxIdempotencyKeyLength} visible ASCII characters. "
            + "A write that is retried with the same ID is applied only once.")
        .WithSessionToken()
        .Produces<WriteInfo>();

    /// <summary>Declares a JSON body that <see cref="JsonBody"/> reads, and limits its size.</summary>
    /// <remarks>
    /// The built-in <c>Accepts</c> is unsuitable because routing then responds to a wrong content type with 415,
    /// whereas the API specifies 422.
    /// </remarks>
    public static RouteHandlerBuilder WithJsonBody<TBody>(this RouteHandlerBuilder endpoint) => endpoint
        .WithMetadata(new RequestSizeLimitAttribute(ApiLimits.MaxBodyBytes), new RequestBodyMetadata(typeof(TBody)))
        .AddOpenApiOperationTransformer(async (operation, context, cancellationToken) =>
        {
            var schema = await context.GetOrCreateSchemaAsync(typeof(TBody), cancellationToken: cancellationToken);
            var content = CreateContent("application/json", schema);
            operation.RequestBody = new OpenApiRequestBody { Required = true, Content = content };
        });

    /// <summary>Declares a string parameter that the endpoint reads without parameter binding.</summary>
    public static RouteHandlerBuilder WithParameter(
        this RouteHandlerBuilder endpoint, string name, ParameterLocation location, string description) =>
        endpoint.WithMetadata(new EndpointInput.Parameter(name, location)).AddOpenApiOperationTransformer(
            (operation, _, _) =>
            {
                operation.Parameters ??= [];
                operation.Parameters.Add(new OpenApiParameter
                {
                    Name = name,
                    In = location,
                    Required = location == ParameterLocation.Path,
                    Description = description,
                    Schema = new OpenApiSchema { Type = JsonSchemaType.String },
                });
                return Task.CompletedTask;
            });

    private static Task DescribeApiAsync(
        OpenApiDocument document, OpenApiDocumentTransformerContext context, CancellationToken cancellationToken)
    {
        document.Info.Title = "KvStore";
        document.Info.Description = "The HTTP API of one node of a Raft-replicated key-value store. "
            + "Errors are problem details (RFC 9457) whose `detail` explains what was wrong and what to do.";
        document.AddComponent(ClusterSecret.SecuritySchemeName, new OpenApiSecurityScheme
        {
            Type = SecuritySchemeType.Http,
            Scheme = "bearer",
            Description = "The value of CLUSTER_SECRET. Not required if the node has no secret configured.",
        });
        return Task.CompletedTask;
    }

    private static async Task AddErrorResponseAsync(
        OpenApiOperation operation, OpenApiOperationTransformerContext context, CancellationToken cancellationToken)
    {
        var schema = await context.GetOrCreateSchemaAsync(typeof(ApiProblem), cancellationToken: cancellationToken);
        operation.Responses ??= [];
        operation.Responses["default"] = new OpenApiResponse
        {
            Description = "An error, as problem details.",
            Content = CreateContent(ApiProblem.MediaType, schema),
        };
    }

    private static Task CorrectSchemaAsync(
        OpenApiSchema schema, OpenApiSchemaTransformerContext context, CancellationToken cancellationToken)
    {
        // The generator cannot tell what a custom converter reads.
        if (context.JsonPropertyInfo is { } field && field.PropertyType == typeof(Utf8Text))
        {
            schema.Type = field.IsGetNullable ? JsonSchemaType.String | JsonSchemaType.Null : JsonSchemaType.String;
        }

        // It marks every constructor parameter as required, but responses omit properties that are null.
        var nullableProperties = context.JsonTypeInfo.Properties.Where(property => property.IsGetNullable);
        schema.Required?.ExceptWith(nullableProperties.Select(property => property.Name));
        return Task.CompletedTask;
    }

    private static Dictionary<string, IOpenApiMediaType> CreateContent(string mediaType, OpenApiSchema schema) =>
        new() { [mediaType] = new OpenApiMediaType { Schema = schema } };
}
