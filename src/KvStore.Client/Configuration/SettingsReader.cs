namespace KvStore.Client;

/// <summary>
/// Reads settings and collects their validation errors, so that the operator can fix all of them at once. Call
/// <see cref="ThrowIfInvalid"/> before using any value that was read.
/// </summary>
/// <param name="getValue">Returns a setting, usually an environment variable, or null if it is unset.</param>
public sealed class SettingsReader(Func<string, string?> getValue)
{
    private readonly List<string> _errors = [];
    private readonly Dictionary<string, (string Variable, string? Text, string? Value)> _read = [];

    /// <summary>The validation errors of the settings that have been read so far.</summary>
    public IReadOnlyList<string> Errors => _errors;

    /// <summary>
    /// Returns a setting, under whichever of its names it is given, in its normal spelling: a switch as <c>true</c> or
    /// <c>false</c>, and a size or a duration as a number in the unit of its name.
    /// </summary>
    /// <returns>Null if it is unset or empty, or if it is invalid, which records an error.</returns>
    public string? GetString(string name) => Read(name).Value;

    /// <summary>Returns a numeric setting in the unit of its name, or null like <see cref="GetString"/>.</summary>
    public double? GetNumber(string name) =>
        GetString(name) is { } text ? double.Parse(text, CultureInfo.InvariantCulture) : null;

    /// <summary>Returns a numeric setting, rounded up, or null like <see cref="GetString"/>.</summary>
    public int? GetInteger(string name) => GetNumber(name) is { } number ? (int)Math.Ceiling(number) : null;

    /// <summary>Returns a size in bytes, or null like <see cref="GetString"/>.</summary>
    public long? GetBytes(string name) => GetNumber(name) is { } mb ? (long)Math.Round(mb * (1 << 20)) : null;

    /// <summary>Returns a switch, or null like <see cref="GetString"/>.</summary>
    public bool? GetSwitch(string name) => GetString(name) is { } text ? text == "true" : null;

    /// <summary>Returns an absolute http or https URL, or null like <see cref="GetString"/>.</summary>
    public Uri? GetHttpUrl(string name) => GetString(name) is { } text ? NodeAddress.ParseUrl(text) : null;

    /// <summary>Gives a setting a value, unless it has one.</summary>
    public void SetDefault(string name, string value)
    {
        if (Read(name).Text is null)
        {
            _read[name] = (name, value, value);
        }
    }

    /// <summary>Records a validation error of the form "NAME is 'value', but must be EXPECTED."</summary>
    /// <param name="name">The setting's name.</param>
    /// <param name="expected">A phrase that describes the valid values, such as "true or false".</param>
    /// <param name="isSecret">True to mask the value in the message, as that of a secret always is.</param>
    public void AddError(string name, string expected, bool isSecret = false)
    {
        var (variable, text, _) = Read(name);
        var shown = isSecret || Settings.Find(name) is { IsSecret: true } ? "***" : text;
        AddError($"{variable} is '{shown}', but must be {expected.TrimEnd('.')}.");
    }

    /// <summary>Records a validation error, in full sentences.</summary>
    public void AddError(string message) => _errors.Add(message);

    /// <summary>Throws if any setting read so far was invalid.</summary>
    /// <exception cref="SettingsException">The exception lists all validation errors.</exception>
    public void ThrowIfInvalid()
    {
        if (_errors.Count > 0)
        {
            throw new SettingsException(_errors);
        }
    }

    // Docker's --env-file and some shells keep the quotes. In a secret, they may be meant.
    private static string Unquote(string text) =>
        text is ['"' or '\'', .., _] && text[^1] == text[0] ? text[1..^1].Trim() : text;

    private (string Variable, string? Text, string? Value) Read(string name)
    {
        if (_read.TryGetValue(name, out var known))
        {
            return known;
        }

        var setting = Settings.Find(name);
        var given = (setting?.Variables ?? [name])
            .Select(variable => (Variable: variable, Text: ReadVariable(variable, setting)))
            .Where(source => source.Text is [_, ..])
            .DistinctBy(source => source.Text)
            .ToList();
        if (given is [var first, var second, ..])
        {
            AddError($"{first.Variable} and {second.Variable} are one setting, but have different values. Remove one.");
        }

        var (variable, text) = given.FirstOrDefault((name, null));
        var value = text is null || setting is null ? text : setting.Normalize(text);
        _read[name] = (variable, text, value);
        if (text is not null && value is null)
        {
            const string ServiceLink = "a port number. Kubernetes sets this variable for a Service of that name: set "
                + "enableServiceLinks: false in the pod's spec, or give the variable a value there";
            AddError(name, text.StartsWith("tcp://", StringComparison.Ordinal) ? ServiceLink : setting!.Expected);
        }
        else if (text.AsSpan().ContainsAny('\uFFFD', '\0')) // What decoding has left of another encoding.
        {
            AddError(name, "text in UTF-8. Save the file that has it in that encoding");
        }

        return _read[name];
    }

    private string? ReadVariable(string variable, Setting? setting)
    {
        var text = getValue(variable)?.Trim();
        if (text is not [_, ..] || setting is null)
        {
            return text;
        }

        var isFile = setting.IsSecret && variable.EndsWith(Setting.FileSuffix, StringComparison.Ordinal);
        return isFile ? ReadSecret(variable, Unquote(text)) : setting.IsSecret ? text : Unquote(text);
    }

    private string? ReadSecret(string variable, string path)
    {
        var error = $"{variable} is '{path}', but must be a file with the secret on one line.";
        try
        {
            var secret = File.ReadAllText(ValueParser.ParsePath(path) ?? path).Trim();
            if (secret != "" && !secret.Contains('\n'))
            {
                return secret;
            }

            AddError($"{error} It is empty, or has several lines.");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            AddError($"{error} {e.Message}");
        }

        return null;
    }
}
