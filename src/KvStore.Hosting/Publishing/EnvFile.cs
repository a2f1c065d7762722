using System.Text.RegularExpressions;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>
/// The <c>.env</c> file with the parameters of one deployment. A value that it has is kept. The AppHost's configuration
/// is not copied into it, because that holds the developer's own secrets.
/// </summary>
internal sealed partial class EnvFile(string path)
{
    private readonly List<string> _lines = ReadLines(path);

    /// <summary>The variables that the operator has to add before Compose starts anything.</summary>
    public SortedSet<string> Missing { get; } = new(StringComparer.Ordinal);

    public void AddIfAbsent(string name, string value)
    {
        if (FindLine(name) < 0)
        {
            _lines.Add($"{name}='{value}'");
        }
    }

    /// <summary>Returns the Compose variable for a parameter, and generates its value if that is due.</summary>
    public string FormatParameter(ParameterResource parameter, bool isInUri)
    {
        var name = ComposeText.GetVariableName(parameter.Name);
        string? publicDefault = null;
        if (parameter.Default is GenerateParameterDefault || parameter is { Secret: true, Default: not null })
        {
            AddIfAbsent(name, parameter.Default.GetDefaultValue());
        }
        else
        {
            publicDefault = parameter.Default?.GetDefaultValue() ?? (parameter.Required ? null : "");
        }

        if (publicDefault is null && FindLine(name) < 0)
        {
            Missing.Add(name);
        }

        // With the colon, Compose refuses an empty value too.
        var colon = parameter is { Secret: true, Required: true } ? ":" : "";
        var requirement = $"{colon}?Set {name} in .env and publish again";
        if (isInUri)
        {
            return $"${{{UpdateEncodedCopy(name, publicDefault)}{requirement}}}";
        }

        if (publicDefault.AsSpan().ContainsAny('{', '}'))
        {
            throw new NotSupportedException(
                $"uses '{parameter.Name}', whose default has braces. Do not publish it, and set {name} in .env.");
        }

        return publicDefault is null ? $"${{{name}{requirement}}}" : ComposeText.FormatVariable(name, publicDefault);
    }

    /// <summary>Replaces the file atomically. On Unix, only its owner can read it.</summary>
    public void Save()
    {
        using var file = new DurableFile(path, $"{path}.partial"); // Git ignores this name too.
        file.Stream.Write(Encoding.UTF8.GetBytes(string.Join('\n', _lines) + '\n'));
        file.Publish(overwrite: true);
    }

    // Saving would replace the characters that could not be decoded, and so change a password.
    private static List<string> ReadLines(string path)
    {
        List<string> lines = File.Exists(path) ? [.. File.ReadAllLines(path)] : [];
        return lines.FindIndex(line => line.AsSpan().ContainsAny('\uFFFD', '\0')) is >= 0 and var index
            ? throw new DistributedApplicationException($"Line {index + 1} of '{path}' is not UTF-8. Save it as UTF-8.")
            : lines;
    }

    // Compose cannot encode a value, so a URI uses a second variable. Returns the name of that one.
    private string UpdateEncodedCopy(string name, string? defaultValue)
    {
        var copyName = $"{name}_URI_ENCODED";
        var index = FindLine(copyName);
        if ((ReadValue(name) ?? defaultValue) is { } value)
        {
            var encoded = Uri.EscapeDataString(value);
            if (index < 0)
            {
                AddIfAbsent(copyName, encoded);
            }
            else
            {
                _lines[index] = $"{copyName}='{encoded}'";
            }
        }

        return copyName;
    }

    private string? ReadValue(string name)
    {
        var index = FindLine(name);
        if (index < 0)
        {
            return null;
        }

        var literal = LiteralRegex().Match(AssignmentRegex().Match(_lines[index]).Groups["value"].Value.Trim());
        return literal.Success
            ? literal.Groups["text"].Value
            : throw new DistributedApplicationException(
                $"{name} in '{path}' has characters that Compose may interpret. Write the line as {name}='value'.");
    }

    private int FindLine(string name) =>
        _lines.FindLastIndex(line => AssignmentRegex().Match(line).Groups["name"].Value == name);

    [GeneratedRegex(@"^\s*(export\s+)?(?<name>\w+)\s*[=:](?<value>.*)")]
    private static partial Regex AssignmentRegex();

    [GeneratedRegex("""^('(?<text>[^']*)'|"(?<text>[^"$\\]*)"|(?<text>[^'"$\\\s]*))(\s+#.*)?$""")]
    private static partial Regex LiteralRegex();
}
