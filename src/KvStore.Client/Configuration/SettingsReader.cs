namespace KvStore.Client;

/// <summary>
/// Reads settings and collects their validation errors, so that the operator can fix all of them at once. Call
/// <see cref="ThrowIfInvalid"/> before using any value that was read.
/// </summary>
/// <param name="getValue">Returns a setting, usually an environment variable, or null if it is unset.</param>
public sealed class SettingsReader(Func<string, string?> getValue)
{
    private readonly List<string> _errors = [];

    /// <summary>Returns a setting without surrounding white space, or null if it is unset or empty.</summary>
    public string? GetString(string name) => getValue(name)?.Trim() is { Length: > 0 } value ? value : null;

    /// <summary>Returns a numeric setting. An invalid value records an error and yields 0.</summary>
    /// <param name="name">The setting's name.</param>
    /// <param name="min">The inclusive lower bound.</param>
    /// <param name="max">The inclusive upper bound.</param>
    /// <param name="defaultValue">The value to return if the setting is unset.</param>
    /// <param name="description">What the number means, for the error message.</param>
    public double GetNumber(string name, double min, double max, double defaultValue, string description)
    {
        if (GetString(name) is not { } text)
        {
            return defaultValue;
        }

        if (double.TryParse(text, CultureInfo.InvariantCulture, out var value) && value >= min && value <= max)
        {
            return value;
        }

        AddError(name, $"a number from {min} to {max}: {description}");
        return 0;
    }

    /// <summary>Returns an absolute http or https URL, or null if the setting is unset or invalid.</summary>
    public Uri? GetHttpUrl(string name)
    {
        if (GetString(name) is not { } text)
        {
            return null;
        }

        if (NodeAddress.ParseUrl(text) is { } url)
        {
            return url;
        }

        AddError(name, "an absolute URL such as http://localhost:4317");
        return null;
    }

    /// <summary>Records a validation error of the form "NAME is 'value', but must be EXPECTED."</summary>
    /// <param name="name">The setting's name.</param>
    /// <param name="expected">A phrase that describes the valid values, such as "true or false".</param>
    /// <param name="isSecret">True to mask the value in the message.</param>
    public void AddError(string name, string expected, bool isSecret = false)
    {
        var value = isSecret ? "***" : GetString(name);
        _errors.Add($"{name} is '{value}', but must be {expected.TrimEnd('.')}.");
    }

    /// <summary>Throws if any setting read so far was invalid.</summary>
    /// <exception cref="SettingsException">The exception lists all validation errors.</exception>
    public void ThrowIfInvalid()
    {
        if (_errors.Count > 0)
        {
            throw new SettingsException(_errors);
        }
    }
}
