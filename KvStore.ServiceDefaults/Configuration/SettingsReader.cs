using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace KvStore.ServiceDefaults.Configuration;

/// <summary>
/// Reads variables and collects every error before it speaks, so that a person corrects all of them in one go.
/// </summary>
/// <param name="configuration">Where the variables are; they are read when asked for.</param>
public sealed class SettingsReader(IConfiguration configuration)
{
    private readonly List<string> _errors = [];

    /// <summary>The value without surrounding white space; null when the variable is unset or empty.</summary>
    public string? GetString(string name) => configuration[name]?.Trim() is { Length: > 0 } value ? value : null;

    /// <summary>
    /// A number from <paramref name="min"/> to <paramref name="max"/>; <paramref name="defaultValue"/> when there is
    /// none.
    /// </summary>
    public double GetNumber(string name, double min, double max, double defaultValue, string description)
    {
        if (GetString(name) is not { } text)
        {
            return defaultValue;
        }

        if (!double.TryParse(text, CultureInfo.InvariantCulture, out var value) || !(value >= min && value <= max))
        {
            AddError(name, $"a number from {min} to {max}: {description}");
            return 0;
        }

        return value;
    }

    /// <summary>An absolute http or https address; null when unset.</summary>
    public Uri? GetHttpUrl(string name)
    {
        var isUrl =
            Uri.TryCreate(GetString(name), UriKind.Absolute, out var address) && address.Scheme is "http" or "https";
        if (!isUrl && GetString(name) is not null)
        {
            AddError(name, "an absolute address such as http://localhost:4317");
        }

        return isUrl ? address : null;
    }

    /// <summary>Throws when a variable that was read had a value that is not allowed.</summary>
    /// <exception cref="OptionsValidationException">
    /// One message per such variable: its name, its value, what is allowed.
    /// </exception>
    public void ThrowIfInvalid()
    {
        if (_errors.Count > 0)
        {
            throw new OptionsValidationException(nameof(ServiceDefaults), typeof(SettingsReader), _errors);
        }
    }

    /// <summary>Counts a variable as wrong, for a rule that only its reader knows.</summary>
    /// <param name="name">The variable.</param>
    /// <param name="allowed">What it may be.</param>
    /// <param name="isSecret">Whether nobody may read its value in a log.</param>
    public void AddError(string name, string allowed, bool isSecret = false) =>
        _errors.Add($"{name} is '{(isSecret ? "***" : GetString(name))}', allowed is {allowed.TrimEnd('.')}.");
}
