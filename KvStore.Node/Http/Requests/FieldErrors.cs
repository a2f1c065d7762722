using System.Diagnostics.CodeAnalysis;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Collects the errors in the fields of a request body, so that one response reports all of them.</summary>
internal sealed class FieldErrors
{
    private Dictionary<string, string[]>? _errors;
    private int _status = StatusCodes.Status422UnprocessableEntity;

    /// <summary>The path of the object that is being checked, such as <c>writes[2].</c>; empty for the body.</summary>
    public string Prefix { get; set; } = "";

    /// <summary>Creates a 422 with one error, which by default concerns the body as a whole.</summary>
    public static ApiException Refuse(string message, string path = "body") =>
        new FieldErrors { _errors = new() { [path] = [message] } }.ToException();

    /// <summary>Records an error, unless the field already has one.</summary>
    /// <param name="message">The rest of a sentence that starts with "The field 'name'".</param>
    public void Add(string name, string message) =>
        (_errors ??= []).TryAdd(Prefix + name, [$"The field '{Prefix}{name}' {message}"]);

    /// <summary>Returns whether a required field is present, and records an error if it is not.</summary>
    public bool Require<T>(string name, [NotNullWhen(true)] T? value)
    {
        if (value is null)
        {
            Add(name, "is missing or null.");
        }

        return value is not null;
    }

    /// <summary>Returns the bytes of a required value: its text, or the field <c>NAME_base64</c>.</summary>
    public byte[] RequireBytes(string name, Utf8Text? text, byte[]? decoded)
    {
        if (decoded is null)
        {
            Require(name, text);
        }
        else if (text is not null)
        {
            Add(name, $"cannot be combined with '{name}_base64'. Send only one of them.");
        }

        var value = decoded ?? text?.Bytes ?? [];
        if (value.Length > ApiLimits.MaxValueBytes)
        {
            _status = StatusCodes.Status413PayloadTooLarge;
            Add(
                decoded is null ? name : $"{name}_base64",
                $"must be at most {ApiLimits.MaxValueBytes} bytes (1 MiB), but is {value.Length} bytes.");
        }

        return value;
    }

    /// <summary>Converts the items of an array, and fails the request at the first invalid one.</summary>
    /// <exception cref="ApiException">As for <see cref="ThrowIfAny"/>.</exception>
    public TResult[] ConvertItems<T, TResult>(string name, IReadOnlyList<T> items, Func<T, TResult> convert)
    {
        var results = new TResult[items.Count];
        for (var i = 0; i < results.Length && _errors is null; i++)
        {
            Prefix = $"{name}[{i}].";
            results[i] = convert(items[i] ?? throw Refuse($"The item {name}[{i}] is null.", $"{name}[{i}]"));
        }

        ThrowIfAny();
        return results;
    }

    /// <summary>Fails the request if a field has an error.</summary>
    /// <exception cref="ApiException">413: a value is too large. 422: any other error.</exception>
    public void ThrowIfAny()
    {
        if (_errors is not null)
        {
            throw ToException();
        }
    }

    /// <summary>Creates the response for the errors, of which there must be at least one.</summary>
    public ApiException ToException() =>
        new(new ApiProblem(_status, string.Join(' ', _errors!.SelectMany(error => error.Value))) { Errors = _errors });
}
