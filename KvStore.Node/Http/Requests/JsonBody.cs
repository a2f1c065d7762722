using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using KvStore.Transport;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// Deserializes a request body into a record. Unknown and repeated fields are refused. A field that is null is absent,
/// whatever its declared type, so the endpoint checks for the required ones with <see cref="FieldErrors"/>.
/// </summary>
internal static class JsonBody
{
    private const string MediaType = "application/json";

    // An item of three bytes, {}, becomes an object of a hundred. The largest batch has about 16,000 tokens.
    private const int MaxTokens = 100_000;

    // The serializer copies an unknown name several times into its exception.
    private const int MaxNameBytes = 1_000;

    // The body itself, the values that are decoded from it, and their log entry.
    private const int BodyCopies = 3;

    private const int MaxThreadPoolBytes = 1 << 20;

    private static readonly SemaphoreSlim DedicatedThreads = new(initialCount: 4);

    private static readonly JsonSerializerOptions Options = ApiJson.Configure(new JsonSerializerOptions
    {
        UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow,
        AllowDuplicateProperties = false,
        NumberHandling = JsonNumberHandling.AllowReadingFromString,
        Converters = { new IntegerConverter() },
        TypeInfoResolver = new DefaultJsonTypeInfoResolver(),
    });

    /// <summary>Buffers and deserializes the request's body.</summary>
    /// <exception cref="ApiException">422: the body is invalid. 413: it is too large. 503: it has no room.</exception>
    public static async ValueTask<T> ReadAsync<T>(HttpContext context)
    {
        var body = await ReceiveAsync(context);
        if (ValidateHeaders(context.Request) is { } error)
        {
            throw FieldErrors.Refuse(error);
        }

        return await ParseAsync<T>(body, context.GetEndpoint())
            ?? throw FieldErrors.Refuse("The body must be a JSON object, but is null.");
    }

    /// <summary>Fails a request unless its body is empty, null or <c>{}</c>, whatever its content type.</summary>
    /// <exception cref="ApiException">As for <see cref="ReadAsync"/>.</exception>
    public static async Task ReadEmptyAsync(HttpContext context)
    {
        if (await ReceiveAsync(context) is { IsEmpty: false } body)
        {
            await ParseAsync<EmptyBody>(body, context.GetEndpoint());
        }
    }

    /// <summary>Deserializes a body on a thread that suits its size.</summary>
    /// <remarks>
    /// The serializer rents an array as large as an escaped string. The shared array pool keeps it for as long as the
    /// thread lives, where no budget sees it, so a very large body gets a thread that ends afterwards.
    /// </remarks>
    public static async ValueTask<T?> ParseAsync<T>(ReadOnlyMemory<byte> body, Endpoint? endpoint)
    {
        if (body.Length <= MaxThreadPoolBytes)
        {
            return Parse<T>(body.Span, endpoint);
        }

        await DedicatedThreads.WaitAsync();
        try
        {
            return await Task.Factory.StartNew(
                () => Parse<T>(body.Span, endpoint),
                CancellationToken.None,
                TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
                TaskScheduler.Default);
        }
        finally
        {
            DedicatedThreads.Release();
        }
    }

    /// <summary>Returns the names of a body's fields.</summary>
    public static string[] GetFields(Type type) =>
        [.. Options.GetTypeInfo(type).Properties.Where(field => field.Set is not null).Select(field => field.Name)];

    private static async ValueTask<ReadOnlyMemory<byte>> ReceiveAsync(HttpContext context)
    {
        var body = await HttpMemory.Of(context).ReadBodyAsync(context, BodyCopies, context.GetTicket().IsAdmitted);
        if (SocketThreads.ExceedsInlineLimit(body.Length))
        {
            await Task.Yield(); // Leaves the socket thread, whose other clients would wait.
        }

        return body.Span.StartsWith(Encoding.UTF8.Preamble) ? body[Encoding.UTF8.Preamble.Length..] : body;
    }

    // Returns an error message if the headers declare a body that is not uncompressed JSON in UTF-8, otherwise null.
    private static string? ValidateHeaders(HttpRequest request)
    {
        if (request.Headers.ContentEncoding.Any(encoding => encoding is not (null or "" or "identity")))
        {
            return "Compressed or otherwise encoded bodies are not supported. Send the body without Content-Encoding.";
        }

        var contentType = request.ContentType;
        if (contentType is null or MediaType)
        {
            // Browsers send a cross-site request without a content type and with no CORS preflight, so accepting one
            // would allow CSRF. Such a request has an Origin header; other clients may omit the content type.
            var isFromBrowser = contentType is null && request.Headers.Origin.Count > 0;
            return isFromBrowser ? $"The content type is missing. Send {MediaType}." : null;
        }

        if (!request.HasJsonContentType())
        {
            return $"The content type must be {MediaType}, but is '{ApiProblem.Truncate(contentType)}'.";
        }

        // UTF-16 and UTF-32 are rejected. A body with any other charset is read as UTF-8.
        var charset = HeaderUtilities.RemoveQuotes(MediaTypeHeaderValue.Parse(contentType).Charset);
        var isWideCharset = charset.StartsWith("utf-1", StringComparison.OrdinalIgnoreCase)
            || charset.StartsWith("utf-3", StringComparison.OrdinalIgnoreCase);
        return isWideCharset
            ? $"The body must be encoded in UTF-8, but the content type is '{ApiProblem.Truncate(contentType)}'."
            : null;
    }

    private static T? Parse<T>(ReadOnlySpan<byte> body, Endpoint? endpoint)
    {
        // A smaller body cannot have too many tokens, so it is read a second time only to explain an error.
        if (body.Length > MaxTokens)
        {
            CheckSyntax(body);
        }

        try
        {
            return JsonSerializer.Deserialize<T>(body, Options);
        }
        catch (JsonException e)
        {
            CheckSyntax(body);
            throw Explain(e, e.Path![1..], Options.GetTypeInfo<T>(), prefix: "", endpoint);
        }
    }

    private static void CheckSyntax(ReadOnlySpan<byte> body)
    {
        var reader = new Utf8JsonReader(body);
        try
        {
            for (var count = 1; reader.Read(); count++)
            {
                var isLongName = reader is { TokenType: JsonTokenType.PropertyName, ValueSpan.Length: > MaxNameBytes };
                if (count > MaxTokens || isLongName)
                {
                    throw FieldErrors.Refuse("The body has more fields, or longer names, than any request needs.");
                }
            }
        }
        catch (JsonException e)
        {
            throw FieldErrors.Refuse(
                $"The body is not valid JSON in UTF-8, or is nested too deeply (line {e.LineNumber + 1}, "
                + $"byte {e.BytePositionInLine + 1}). Send one JSON object, without comments or trailing commas.");
        }
    }

    // The serializer's messages name .NET types. Its path, such as .writes[2].ttl or ['a b'], identifies the field.
    private static ApiException Explain(
        JsonException error, string path, JsonTypeInfo type, string prefix, Endpoint? endpoint)
    {
        if (path.Length == 0)
        {
            var item = prefix is "" ? "body" : prefix.TrimEnd('.');
            return FieldErrors.Refuse(
                $"The {item} must be a JSON object whose names are valid text, not an array or a single value.", item);
        }

        var name = path[0] == '.' ? path[1..].Split('[')[0] : path[2..^2];
        var field = type.Properties.FirstOrDefault(field => field.Name == name);
        var fieldType = field is null ? null : Options.GetTypeInfo(field.PropertyType);
        var itemType = fieldType is { Kind: JsonTypeInfoKind.Enumerable } ? fieldType.ElementType : null;
        if (itemType is not null && path.IndexOf(']') + 1 is > 0 and var end)
        {
            return Explain(error, path[end..], Options.GetTypeInfo(itemType), $"{prefix}{path[1..end]}.", endpoint);
        }

        var errors = new FieldErrors { Prefix = prefix };
        var shortName = ApiProblem.Truncate(name);
        errors.Add(shortName, field?.PropertyType switch
        {
            null => $"is unknown. {EndpointInput.Of(endpoint).AdviseOnField(shortName, GetFields(type.Type))}",
            _ when itemType is not null => "must be one JSON array.",
            _ when error.InnerException is null => "is repeated. Send it once.",
            var expected => $"must be {Describe(Nullable.GetUnderlyingType(expected) ?? expected)}.",
        });
        return errors.ToException();
    }

    private static string Describe(Type type) => Type.GetTypeCode(type) switch
    {
        _ when type == typeof(byte[]) => "base64 in the standard alphabet of RFC 4648 (+ and /), with = padding",
        TypeCode.Boolean => "true or false",
        TypeCode.Int32 => "an integer, such as 3",
        TypeCode.Double => "a number",
        _ => "a JSON string of valid UTF-8, without unpaired surrogates",
    };

    private sealed record EmptyBody;
}
