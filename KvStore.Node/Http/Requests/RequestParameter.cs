using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Parses route and query parameters. Endpoints bind them as strings because the framework's own binding fails with a
/// bare 400, whereas the API responds with 422 and an explanation.
/// </summary>
internal static class RequestParameter
{
    /// <summary>Parses an unsigned decimal integer within an inclusive range.</summary>
    /// <param name="name">The parameter's name, for the error message.</param>
    /// <exception cref="ApiException">422: the text is not such an integer.</exception>
    public static long ParseInteger(string name, string text, long min = 0, long max = long.MaxValue)
    {
        var isInteger = long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number);
        if (!isInteger || number < min || number > max)
        {
            throw new ApiException(ApiProblem.Unprocessable(
                $"The parameter '{name}' must be an integer from {min} to {max}, "
                + $"but is '{ApiProblem.Truncate(text)}'."));
        }

        return number;
    }

    /// <summary>Parses the parameter <c>limit</c>, the size of a page. The default is the maximum.</summary>
    /// <exception cref="ApiException">422: it is not an integer from 1 to the maximum.</exception>
    public static int ParseLimit(string? text, int max) =>
        text is null ? max : (int)ParseInteger("limit", text, min: 1, max);

    /// <summary>Parses a switch, such as <c>true</c> or <c>0</c>. The default is false.</summary>
    /// <exception cref="ApiException">422: the text is anything else.</exception>
    public static bool ParseBoolean(string name, string? text) => ValueParser.ParseSwitch(text ?? "false")
        ?? throw new ApiException(ApiProblem.Unprocessable(
            $"The parameter '{name}' must be true or false, but is '{ApiProblem.Truncate(text!)}'."));
}
