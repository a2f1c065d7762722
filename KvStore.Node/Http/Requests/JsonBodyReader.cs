using System.Text.Json;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// Reads and validates the fields of a JSON request body. Reading an invalid field records an error and returns a
/// placeholder (null, zero or empty), so that one response can report every invalid field. Placeholders never reach
/// the store, because <see cref="ReadAsync"/> throws if any error was recorded.
/// </summary>
internal sealed class JsonBodyReader
{
    private const string JsonMediaType = "application/json";
    private const string BodyPath = "body";
    private const string InvalidText = "is not valid text: it contains an unpaired surrogate or invalid UTF-8.";

    // JsonDocument's parsing time is quadratic in the nesting depth.
    private const int MaxDepth = 64;

    // JsonDocument takes 12 bytes for a token, which can be a single byte. The largest batch has about 15,000.
    private const int MaxTokens = 100_000;

    // The body itself, the values that are decoded from it, and their log entry.
    private const int BodyCopies = 3;

    private const int MaxThreadPoolBytes = 1 << 20;

    private static readonly SemaphoreSlim DedicatedThreads = new(initialCount: 4);

    private Dictionary<string, string[]>? _errors;
    private JsonElement _currentObject;
    private string _pathPrefix = ""; // The path of the current object, such as "writes[2]."; empty for the root.
    private bool _isValueTooLarge;

    private static ReadOnlySpan<byte> ByteOrderMark => "\uFEFF"u8;

    /// <summary>Buffers the request body, parses it as a JSON object, and reads its fields.</summary>
    /// <param name="readFields">Builds the result, which must not reference the JSON document.</param>
    /// <param name="detail">
    /// The problem's <c>detail</c> if the body is invalid; null to join the messages of all field errors.
    /// </param>
    /// <exception cref="ApiException">422: the body is invalid. 413: it is too large. 503: it has no room.</exception>
    public static async ValueTask<T> ReadAsync<T>(
        HttpContext context, Func<JsonBodyReader, T> readFields, string? detail = null)
    {
        var reader = new JsonBodyReader();
        var result = default(T);
        if (ValidateHeaders(context.Request) is { } headerError)
        {
            reader.AddError(BodyPath, headerError);
        }
        else
        {
            var body = await HttpMemory.Of(context).ReadBodyAsync(context, BodyCopies, context.GetTicket().IsAdmitted);
            if (SocketThreads.ExceedsInlineLimit(body.Length))
            {
                await Task.Yield(); // Leaves the socket thread, whose other clients would wait.
            }

            result = await reader.ParseAsync(body, readFields);
        }

        reader.ThrowIfInvalid(detail);
        return result!;
    }

    /// <summary>Parses a body and reads its fields, on a thread that suits its size. Errors are recorded.</summary>
    /// <remarks>
    /// <see cref="JsonDocument"/> rents arrays as large as the body. The shared array pool keeps them for as long as
    /// the thread lives, where no budget sees them, so a very large body gets a thread that ends afterwards.
    /// </remarks>
    public ValueTask<T?> ParseAsync<T>(ReadOnlyMemory<byte> body, Func<JsonBodyReader, T> readFields) =>
        body.Length > MaxThreadPoolBytes ? ParseOnOwnThreadAsync(body, readFields) : new(Parse(body, readFields));

    /// <summary>Returns whether the current object has a field, even one whose value is null.</summary>
    public bool Has(string name) => _currentObject.TryGetProperty(name, out _);

    /// <summary>Reads a required string; null if the field is invalid.</summary>
    public string? ReadString(string name) =>
        ReadField(name, "a JSON string", static field => field.GetString(), JsonValueKind.String);

    /// <summary>Reads a required boolean; null if the field is invalid.</summary>
    public bool? ReadBoolean(string name) => ReadField<bool?>(
        name, "true or false", static field => field.GetBoolean(), JsonValueKind.True, JsonValueKind.False);

    /// <summary>Reads a key: 1 to <see cref="Limits.MaxTextKeyBytes"/> bytes of UTF-8 without U+0000.</summary>
    public byte[] ReadKey(string name)
    {
        var key = Encoding.UTF8.GetBytes(ReadString(name) ?? "");
        if (key.Length is 0 or > Limits.MaxTextKeyBytes)
        {
            AddFieldError(name, $"must be 1 to {Limits.MaxTextKeyBytes} bytes of UTF-8, but is {key.Length} bytes.");
        }
        else if (key.Contains((byte)0))
        {
            AddFieldError(name, "must not contain U+0000.");
        }

        return key;
    }

    /// <summary>
    /// Reads a value of at most <see cref="ApiLimits.MaxValueBytes"/> bytes from a text field or a base64 field.
    /// </summary>
    public byte[] ReadValue(string textName, string base64Name)
    {
        var isBase64 = Has(base64Name);
        if (isBase64 && Has(textName))
        {
            AddFieldError(textName, $"cannot be combined with '{base64Name}'. Send only one of them.");
        }

        var value = isBase64 ? ReadBase64(base64Name) : Encoding.UTF8.GetBytes(ReadString(textName) ?? "");
        if (value.Length > ApiLimits.MaxValueBytes)
        {
            _isValueTooLarge = true;
            AddFieldError(
                isBase64 ? base64Name : textName,
                $"must be at most {ApiLimits.MaxValueBytes} bytes (1 MiB), but is {value.Length} bytes.");
        }

        return value;
    }

    /// <summary>Reads a positive number of seconds and rounds it up to whole milliseconds.</summary>
    public long ReadSecondsAsMilliseconds(string name, long maxSeconds)
    {
        var seconds = ReadNumber(name)?.GetDouble() ?? 0;
        if (seconds <= 0 || seconds > maxSeconds)
        {
            AddFieldError(name, $"must be greater than 0 and at most {maxSeconds}, but is {seconds}.");
        }

        return (long)Math.Ceiling(seconds * 1000);
    }

    /// <summary>Reads a number that has no fractional part, such as 3, 3.0 or 1e30.</summary>
    /// <returns>The number, saturated to the range of <see cref="long"/> so that range checks still fail.</returns>
    public long ReadInteger(string name)
    {
        if (ReadNumber(name) is not { } number)
        {
            return 0;
        }

        if (number.TryGetDecimal(out var exact) && exact != decimal.Truncate(exact))
        {
            AddFieldError(name, $"must be an integer, but is {exact}.");
        }

        return (long)number.GetDouble();
    }

    /// <summary>
    /// Reads a non-empty array of objects, stopping after the first invalid one. Each item becomes the current object,
    /// so read the enclosing object's other fields first.
    /// </summary>
    public IReadOnlyList<T> ReadObjectArray<T>(string name, int maxCount, Func<JsonBodyReader, T> readItem)
    {
        var items = new List<T>();
        if (ReadField<JsonElement?>(name, "a JSON array", static field => field, JsonValueKind.Array) is not { } array)
        {
            return items;
        }

        var count = array.GetArrayLength();
        if (count == 0 || count > maxCount)
        {
            AddFieldError(name, $"must have 1 to {maxCount} items, but has {count}.");
        }

        foreach (var element in array.EnumerateArray())
        {
            if (_errors is not null)
            {
                break;
            }

            var path = $"{name}[{items.Count}]";
            if (TryEnterObject(element, path, $"The item '{path}'"))
            {
                _pathPrefix = $"{path}.";
                items.Add(readItem(this));
            }
        }

        return items;
    }

    /// <summary>Records an error for a field of the current object, unless that field already has one.</summary>
    /// <param name="message">The rest of a sentence that starts with "The field 'name'".</param>
    public void AddFieldError(string name, string message) =>
        AddError(_pathPrefix + name, $"The field '{_pathPrefix}{name}' {message}");

    // Returns an error message if the headers declare a body that is not uncompressed JSON in UTF-8, otherwise null.
    private static string? ValidateHeaders(HttpRequest request)
    {
        if (request.Headers.ContentEncoding.Any(encoding => encoding is not (null or "" or "identity")))
        {
            return "Compressed or otherwise encoded bodies are not supported. Send the body without Content-Encoding.";
        }

        var contentType = request.ContentType;
        if (contentType == JsonMediaType)
        {
            return null;
        }

        if (contentType is null)
        {
            // Browsers send a cross-site request without a content type and with no CORS preflight, so accepting one
            // would allow CSRF. Such a request has an Origin header; other clients may omit the content type.
            return request.Headers.Origin.Count > 0 ? $"The content type is missing. Send {JsonMediaType}." : null;
        }

        if (!request.HasJsonContentType())
        {
            return $"The content type must be {JsonMediaType}, but is '{ApiProblem.Truncate(contentType)}'.";
        }

        // UTF-16 and UTF-32 are rejected. A body with any other charset is read as UTF-8.
        var charset = HeaderUtilities.RemoveQuotes(MediaTypeHeaderValue.Parse(contentType).Charset);
        var isWideCharset = charset.StartsWith("utf-1", StringComparison.OrdinalIgnoreCase)
            || charset.StartsWith("utf-3", StringComparison.OrdinalIgnoreCase);
        return isWideCharset
            ? $"The body must be encoded in UTF-8, but the content type is '{ApiProblem.Truncate(contentType)}'."
            : null;
    }

    private static bool HasTooManyTokens(ReadOnlySpan<byte> body)
    {
        if (body.Length <= MaxTokens)
        {
            return false;
        }

        var reader = new Utf8JsonReader(body, new JsonReaderOptions { MaxDepth = MaxDepth });
        var count = 0;
        while (count <= MaxTokens && reader.Read())
        {
            count++;
        }

        return count > MaxTokens;
    }

    private static string Describe(JsonValueKind kind) => kind switch
    {
        JsonValueKind.Object => "an object",
        JsonValueKind.Array => "an array",
        JsonValueKind.String => "a string",
        JsonValueKind.Number => "a number",
        JsonValueKind.True or JsonValueKind.False => "a boolean",
        _ => "null",
    };

    private async ValueTask<T?> ParseOnOwnThreadAsync<T>(ReadOnlyMemory<byte> body, Func<JsonBodyReader, T> readFields)
    {
        await DedicatedThreads.WaitAsync();
        try
        {
            return await Task.Factory.StartNew(
                () => Parse(body, readFields),
                CancellationToken.None,
                TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
                TaskScheduler.Default);
        }
        finally
        {
            DedicatedThreads.Release();
        }
    }

    private T? Parse<T>(ReadOnlyMemory<byte> body, Func<JsonBodyReader, T> readFields)
    {
        if (body.Span.StartsWith(ByteOrderMark))
        {
            body = body[ByteOrderMark.Length..];
        }

        try
        {
            if (HasTooManyTokens(body.Span))
            {
                AddError(BodyPath, $"The body has more than {MaxTokens} names and values. Send fewer.");
                return default;
            }

            using var document = JsonDocument.Parse(body, new JsonDocumentOptions { MaxDepth = MaxDepth });
            return TryEnterObject(document.RootElement, BodyPath, "The body") ? readFields(this) : default;
        }
        catch (JsonException e)
        {
            var message = e is { LineNumber: 0, BytePositionInLine: 0 }
                ? "The body must be a JSON object, but is empty or not JSON."
                : $"The body is not valid JSON or is nested more than {MaxDepth} levels deep "
                    + $"(line {e.LineNumber + 1}, byte {e.BytePositionInLine + 1}).";
            AddError(BodyPath, message);
            return default;
        }
    }

    // Makes the element the current object, or records an error whose message starts with the subject.
    private bool TryEnterObject(JsonElement element, string path, string subject)
    {
        if (element.ValueKind != JsonValueKind.Object)
        {
            AddError(path, $"{subject} must be a JSON object, but is {Describe(element.ValueKind)}.");
            return false;
        }

        try
        {
            // Decode every name now. Otherwise TryGetProperty would throw later on a name that cannot be unescaped.
            foreach (var property in element.EnumerateObject())
            {
                _ = property.Name;
            }
        }
        catch (InvalidOperationException)
        {
            AddError(path, $"{subject} has a field whose name {InvalidText}");
            return false;
        }

        _currentObject = element;
        return true;
    }

    private byte[] ReadBase64(string name)
    {
        var bytes = ReadField(
            name,
            "a JSON string",
            static field => field.TryGetBytesFromBase64(out var decoded) ? decoded : null,
            JsonValueKind.String);
        if (bytes is null)
        {
            AddFieldError(name, "is not valid base64. Use the standard alphabet of RFC 4648 (+ and /) with = padding.");
        }

        return bytes ?? [];
    }

    private JsonElement? ReadNumber(string name) =>
        ReadField<JsonElement?>(name, "a JSON number", static field => field, JsonValueKind.Number);

    private T? ReadField<T>(
        string name, string expected, Func<JsonElement, T> convert, params ReadOnlySpan<JsonValueKind> allowedKinds)
    {
        try
        {
            if (!_currentObject.TryGetProperty(name, out var field))
            {
                AddFieldError(name, $"is missing. Send it as {expected}.");
            }
            else if (!allowedKinds.Contains(field.ValueKind))
            {
                AddFieldError(name, $"must be {expected}, but is {Describe(field.ValueKind)}.");
            }
            else
            {
                return convert(field);
            }
        }
        catch (InvalidOperationException)
        {
            AddFieldError(name, InvalidText);
        }

        return default;
    }

    // Keeps only the first error for each path: later ones are side effects of the placeholder value.
    private void AddError(string path, string message)
    {
        _errors ??= [];
        _errors.TryAdd(path, [message]);
    }

    private void ThrowIfInvalid(string? detail)
    {
        if (_errors is null)
        {
            return;
        }

        var status = _isValueTooLarge ? StatusCodes.Status413PayloadTooLarge : StatusCodes.Status422UnprocessableEntity;
        detail ??= string.Join(' ', _errors.SelectMany(error => error.Value));
        throw new ApiException(new ApiProblem(status, detail) { Errors = _errors });
    }
}
