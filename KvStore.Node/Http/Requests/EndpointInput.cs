using System.Reflection;
using System.Runtime.CompilerServices;
using KvStore.Client;
using KvStore.Transport;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Http.Metadata;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>
/// The query parameters, conditional headers and body that an endpoint honours: those that its handler binds, and those
/// that it declares with <see cref="OpenApiExtensions"/>. A request with any other is refused.
/// </summary>
internal sealed class EndpointInput
{
    private static readonly ConditionalWeakTable<Endpoint, EndpointInput> Cache = [];

    // What Redis, etcd and this API's own responses call the same things.
    private static readonly Dictionary<string, string> Synonyms = new(StringComparer.OrdinalIgnoreCase)
    {
        ["database"] = "db",
        ["db"] = "database",
        ["ttl"] = "ttl_seconds",
        ["ex"] = "ttl_seconds",
        ["expire"] = "ttl_seconds",
        ["expires_in"] = "ttl_seconds",
        ["expires_at"] = "ttl_seconds",
        ["nx"] = "if_none_match",
        ["etag"] = "if_match",
        ["version"] = "if_match",
        ["key_base64"] = "key",
        ["token"] = "after",
        ["cursor"] = "after",
        ["next"] = "after",
        ["count"] = "limit",
        ["consistent"] = "latest",
    };

    private readonly string[] _parameters;
    private readonly string[] _headers;
    private readonly RequestBodyMetadata? _body;

    private EndpointInput(RouteEndpoint endpoint)
    {
        var declared = endpoint.Metadata.GetOrderedMetadata<Parameter>().ToLookup(item => item.In, item => item.Name);
        var bound =
            from binding in endpoint.Metadata.GetOrderedMetadata<IParameterBindingMetadata>()
            where binding.HasTryParse || binding.ParameterInfo.ParameterType == typeof(string)
            where endpoint.RoutePattern.GetParameter(binding.Name) is null
            let attribute = binding.ParameterInfo.GetCustomAttributes().OfType<IFromQueryMetadata>().FirstOrDefault()
            select attribute?.Name ?? binding.Name;
        _parameters = [.. bound.Union(declared[ParameterLocation.Query])];
        _headers = [.. declared[ParameterLocation.Header]];
        _body = endpoint.Metadata.GetMetadata<RequestBodyMetadata>();
    }

    /// <summary>Returns the input of a mapped endpoint.</summary>
    public static EndpointInput Of(Endpoint? endpoint) =>
        Cache.GetValue(endpoint!, static endpoint => new EndpointInput((RouteEndpoint)endpoint));

    /// <summary>The middleware, which follows routing. An endpoint that has a body checks its fields itself.</summary>
    /// <exception cref="ApiException">422: the request has input that its endpoint would ignore.</exception>
    public static Task CheckAsync(HttpContext context, RequestDelegate next)
    {
        if (context.GetEndpoint() is not RouteEndpoint endpoint)
        {
            return next(context); // The path or the method is unknown.
        }

        var check = Of(endpoint).CheckRequestAsync(context);
        return check.IsCompletedSuccessfully ? next(context) : FinishAsync(check, context, next);
    }

    /// <summary>Returns a sentence that says what to send in place of an unknown field.</summary>
    /// <param name="fields">The fields of the object that has the unknown one.</param>
    public string AdviseOnField(string name, string[] fields) => Advise(name, fields, _parameters, "URL");

    private static async Task FinishAsync(Task check, HttpContext context, RequestDelegate next)
    {
        try
        {
            await check;
        }
        catch (ApiException e) when (context.GetEndpoint()!.Metadata.GetMetadata<DeferredRefusal>() is not null)
        {
            DeferredRefusal.Store(context, e);
        }

        await next(context);
    }

    private static string Advise(string name, string[] names, string[] otherNames, string otherPlace)
    {
        var synonym = Synonyms.GetValueOrDefault(name);
        var nearest = names.Concat(otherNames).FirstOrDefault(known => known == name || known == synonym)
            ?? Spelling.FindNearest(name, [.. names, .. otherNames]);
        return nearest switch
        {
            null when names is [] => "This endpoint accepts none.",
            null => $"This endpoint accepts: {string.Join(", ", names)}.",
            _ when names.Contains(nearest) => $"Did you mean '{nearest}'?",
            _ => $"Send '{nearest}' in the {otherPlace} instead.",
        };
    }

    private static ApiException Refuse(string kind, string name, string message) =>
        FieldErrors.Refuse($"The {kind} '{name}' {message}", name);

    private async Task CheckRequestAsync(HttpContext context)
    {
        CheckHeaders(context.Request.Headers);
        if (context.Request.QueryString.HasValue)
        {
            CheckQuery(context.Request.Query);
        }

        if (_body is null && context.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody)
        {
            await JsonBody.ReadEmptyAsync(context);
        }
    }

    private void CheckHeaders(IHeaderDictionary headers)
    {
        foreach (var name in ApiHeaders.Conditional)
        {
            if (headers.ContainsKey(name) && !_headers.Contains(name))
            {
                throw Refuse(
                    "header",
                    name,
                    "is not supported here. A request for one key accepts If-Match and If-None-Match, and each write "
                    + "of a batch accepts 'if_match' and 'if_none_match'.");
            }
        }
    }

    private void CheckQuery(IQueryCollection query)
    {
        foreach (var (name, values) in query)
        {
            if (!_parameters.Contains(name, StringComparer.OrdinalIgnoreCase))
            {
                var shortName = ApiProblem.Truncate(name);
                var advice = name == "latest"
                    ? "Only GET /keys/{key} accepts it."
                    : Advise(shortName, _parameters, _body?.Type is { } type ? JsonBody.GetFields(type) : [], "body");
                throw Refuse("parameter", shortName, $"is unknown. {advice}");
            }

            if (values.Count > 1)
            {
                throw Refuse("parameter", name, "is repeated. Send it once.");
            }
        }
    }

    /// <summary>The endpoint metadata for a parameter or a header that the handler reads without binding.</summary>
    public sealed record Parameter(string Name, ParameterLocation In);
}
