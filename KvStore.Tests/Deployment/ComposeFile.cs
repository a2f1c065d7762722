using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Deployment;

/// <summary>The repository's <c>docker-compose.yml</c>, with every variable replaced by its default.</summary>
internal static partial class ComposeFile
{
    /// <summary>The definition of each service, by name.</summary>
    public static IReadOnlyDictionary<string, JsonObject> Services { get; } = ReadServices();

    private static Dictionary<string, JsonObject> ReadServices()
    {
        var template = File.ReadAllText(Repository.GetPath("docker-compose.yml"));
        var yaml = VariableRegex().Replace(template, match => match.Groups["default"].Value);
        return YamlDocuments.Parse(yaml).Single()["services"]!.AsObject()
            .ToDictionary(service => service.Key, service => service.Value!.AsObject());
    }

    [GeneratedRegex(@"\$\{\w+(:?-(?<default>[^}]*))?\}")]
    private static partial Regex VariableRegex();
}
