using System.Text.Json;
using KvStore.Node.Transport;
using KvStore.Storage;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// Reads the fields of a JSON body one by one and collects what is wrong with each, so that one answer names all of it.
/// Whoever reads a wrong one gets null, 0 or nothing, and goes on: it does not come to anything.
/// </summary>
internal sealed class JsonBodyReader
{
    private const string Json = "application/json";
    private const string NoText = "is not valid text: it has half of a surrogate pair, or bytes that are not UTF-8.";

    // A document takes time that grows with the depth of each of its parts.
    private const int DepthMax = 64;

    private Dictionary<string, string[]>? _errors;
    private JsonElement _object; // Whose fields are read now, and where it is in the body.
    private string _place = "";
    private bool _isTooLarge;

    /// <summary>Reads the body of a request.</summary>
    /// <param name="read">Reads the fields. What it returns must not point into the body.</param>
    /// <param name="rule">
    /// What a client is told in place of everything that is wrong, which stands in <c>errors</c> too.
    /// </param>
    /// <exception cref="ApiException">Something is wrong with the body.</exception>
    public static async ValueTask<T> ReadAsync<T>(
        HttpContext context, Func<JsonBodyReader, T> read, string? rule = null)
    {
        var fields = new JsonBodyReader();
        var result = default(T);
        if (FaultInHeaders(context.Request) is { } fault)
        {
            fields.Refuse("body", fault);
        }
        else
        {
            var body = await ReceiveAsync(context);
            if (SocketThreads.ExceedsInlineLimit(body.Length))
            {
                await Task.Yield(); // The other sockets of this thread do not wait for it; see SocketThreads.
            }

            result = fields.Read(body, read);
            context.Request.BodyReader.AdvanceTo(body.End);
        }

        return fields._errors is not { } errors ? result! : throw new ApiException(
            new ApiProblem(
                fields._isTooLarge ? StatusCodes.Status413PayloadTooLarge : StatusCodes.Status422UnprocessableEntity,
                rule ?? string.Join(' ', errors.SelectMany(error => error.Value)))
            { Errors = errors });
    }

    /// <summary>Whether a field is there that may be left out.</summary>
    public bool Has(string name) => _object.TryGetProperty(name, out _);

    public string? ReadString(string name) =>
        Get(name, "a JSON string", static field => field.GetString(), JsonValueKind.String);

    public bool? ReadBoolean(string name) =>
        Get<bool?>(name, "true or false", static field => field.GetBoolean(), JsonValueKind.True, JsonValueKind.False);

    /// <summary>A key: 1 to 1,024 bytes of UTF-8, without U+0000.</summary>
    public byte[] ReadKey(string name)
    {
        var key = Encoding.UTF8.GetBytes(ReadString(name) ?? "");
        if (key.Length is 0 or > Limits.MaxKeyBytes || key.Contains((byte)0))
        {
            AddFieldError(
                name, $"has {key.Length} bytes of UTF-8: a key has 1 to {Limits.MaxKeyBytes}, and no U+0000.");
        }

        return key;
    }

    /// <summary>A value of at most 1 MiB: text, or any bytes in base64 under the other name.</summary>
    public byte[] ReadValue(string name, string base64Name)
    {
        var isText = !Has(base64Name);
        if (!isText && Has(name))
        {
            AddFieldError(name, $"is there and '{base64Name}' too: send one of them.");
        }

        name = isText ? name : base64Name;
        var value = isText ? Encoding.UTF8.GetBytes(ReadString(name) ?? "")
            : Get(
                name,
                "a JSON string",
                static field => field.TryGetBytesFromBase64(out var bytes) ? bytes : null,
                JsonValueKind.String);
        if (value is null || value.Length > Limits.MaxValueBytes)
        {
            _isTooLarge = value is not null;
            AddFieldError(name, value is null
                ? "is not base64 as RFC 4648 has it, with + and / and the = at its end."
                : $"has {value.Length} bytes: a value has at most {Limits.MaxValueBytes} (1 MiB).");
        }

        return value ?? [];
    }

    /// <summary>A number of seconds above 0, in milliseconds.</summary>
    public long ReadSecondsAsMilliseconds(string name, long secondsMax)
    {
        var seconds = Number(name)?.GetDouble() ?? 0;
        if (!(seconds > 0 && seconds <= secondsMax))
        {
            AddFieldError(name, $"is {seconds}: give a number of seconds above 0 and up to {secondsMax}.");
        }

        return (long)Math.Ceiling(seconds * 1000);
    }

    /// <summary>A number without a fraction, such as 3, 3.0 or 1e30.</summary>
    /// <returns>
    /// One that is too large for the type as its greatest, so that the caller finds it out of its range.
    /// </returns>
    public long ReadInteger(string name)
    {
        var number = Number(name);
        if (number?.TryGetDecimal(out var exact) == true && exact != decimal.Truncate(exact))
        {
            AddFieldError(name, $"must be a whole number, and is {exact}.");
        }

        return (long)(number?.GetDouble() ?? 0);
    }

    /// <summary>A list of objects, each of which is read in turn, up to the first with a fault.</summary>
    public IReadOnlyList<T> ReadObjectArray<T>(string name, int countMax, Func<JsonBodyReader, T> read)
    {
        var items = new List<T>();
        var array = Get<JsonElement?>(name, "a JSON array", static field => field, JsonValueKind.Array);
        if (array?.GetArrayLength() is var count && (count is 0 || count > countMax))
        {
            AddFieldError(name, $"has {count} items: give 1 to {countMax}.");
        }

        foreach (var item in (array?.EnumerateArray() ?? default).TakeWhile(_ => _errors is null))
        {
            var place = $"{name}[{items.Count}]";
            if (TryEnter(item, place, $"The item '{place}'"))
            {
                _place = $"{place}.";
                items.Add(read(this));
            }
        }

        return items;
    }

    /// <summary>Something is wrong with a field.</summary>
    /// <param name="what">Goes on where the name of the field ends.</param>
    public void AddFieldError(string name, string what) => Refuse(_place + name, $"The field '{_place}{name}' {what}");

    // What is found first counts.
    private void Refuse(string place, string fault) => (_errors ??= []).TryAdd(place, [fault]);

    /// <summary>
    /// What the headers say of the body that it must not be; null when it is JSON in UTF-8, or nothing says what it is.
    /// </summary>
    private static string? FaultInHeaders(HttpRequest request) => request.ContentType switch
    {
        _ when request.Headers.ContentEncoding.Any(encoding => encoding is not (null or "" or "identity")) =>
            "The body is compressed, or encoded in another way: send it without Content-Encoding.",
        Json => null,

        // A page of any site may send such a request from the browser of somebody who can reach this node.
        null => request.Headers.Origin.Count > 0 ? $"The content type is missing: send {Json}." : null,
        var type when !request.HasJsonContentType() =>
            $"The content type is '{ApiProblem.Truncate(type)}': send {Json}.",
        var type when $"{HeaderUtilities.RemoveQuotes(MediaTypeHeaderValue.Parse(type).Charset)}".ToUpperInvariant()
            is ['U', 'T', 'F', '-', '1' or '3', ..] =>
            $"The content type is '{ApiProblem.Truncate(type)}': JSON is sent in UTF-8.",
        _ => null,
    };

    // Waits until all of the body is there.
    private static async ValueTask<ReadOnlySequence<byte>> ReceiveAsync(HttpContext context)
    {
        var pipe = context.Request.BodyReader;
        var part = ReadOnlySequence<byte>.Empty;
        try
        {
            while (true)
            {
                var received = await pipe.ReadAsync(CancellationToken.None); // It ends with the connection.
                part = received.Buffer;
                if (received.IsCompleted)
                {
                    return part;
                }

                pipe.AdvanceTo(part.Start, part.End);
            }
        }
        catch (BadHttpRequestException e)
            when (e.StatusCode == StatusCodes.Status400BadRequest
                && !part.IsEmpty
                && context.Request.ContentLength is not null)
        {
            // The client is gone in the middle of the body. The server takes what is there of it for being read still,
            // would look for the next request all the same, and log that it cannot.
            pipe.AdvanceTo(part.Start, part.End);
            throw;
        }
    }

    private T? Read<T>(ReadOnlySequence<byte> body, Func<JsonBodyReader, T> read)
    {
        try
        {
            body = body.Slice(body.FirstSpan.StartsWith("\uFEFF"u8) ? 3 : 0);
            using var document = JsonDocument.Parse(body, new JsonDocumentOptions { MaxDepth = DepthMax });
            return TryEnter(document.RootElement, "body", "The body") ? read(this) : default;
        }
        catch (JsonException e)
        {
            Refuse("body", e.BytePositionInLine == 0 && e.LineNumber == 0
                ? "The body must be a JSON object and is empty or is not JSON."
                : $"The body is not JSON, or more than {DepthMax} deep: see byte {e.BytePositionInLine + 1} of line {e.LineNumber + 1}.");
            return default;
        }
    }

    // Turns to the fields of an object, if it is one.
    private bool TryEnter(JsonElement item, string place, string what)
    {
        if (item.ValueKind != JsonValueKind.Object)
        {
            Refuse(place, $"{what} must be a JSON object, and is {Describe(item.ValueKind)}.");
            return false;
        }

        try
        {
            // The search for a field compares names, and would fail at one that cannot be unescaped.
            foreach (var member in item.EnumerateObject())
            {
                _ = member.Name;
            }

            _object = item;
            return true;
        }
        catch (InvalidOperationException)
        {
            Refuse(place, $"{what} has a member whose name {NoText}");
            return false;
        }
    }

    private JsonElement? Number(string name) =>
        Get<JsonElement?>(name, "a JSON number", static field => field, JsonValueKind.Number);

    private T? Get<T>(string name, string what, Func<JsonElement, T> get, params ReadOnlySpan<JsonValueKind> kinds)
    {
        try
        {
            if (_object.TryGetProperty(name, out var field) && kinds.Contains(field.ValueKind))
            {
                return get(field);
            }

            AddFieldError(name, field.ValueKind switch
            {
                JsonValueKind.Undefined => $"is missing: send it as {what}.",
                JsonValueKind.Null => $"is null: send it as {what}.",
                var kind => $"must be {what}, and is {Describe(kind)}.",
            });
        }
        catch (InvalidOperationException)
        {
            AddFieldError(name, NoText);
        }

        return default;
    }

    private static string Describe(JsonValueKind kind) => kind switch
    {
        JsonValueKind.True or JsonValueKind.False => "a boolean",
        JsonValueKind.Array or JsonValueKind.Object => $"an {kind}".ToLowerInvariant(),
        _ => $"a {kind}".ToLowerInvariant(),
    };
}
