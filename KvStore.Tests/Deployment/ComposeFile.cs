using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Deployment;

/// <summary>The services of <c>docker-compose.yml</c>, as they are when no variable is set.</summary>
internal static partial class ComposeFile
{
    /// <summary>Every service with its settings.</summary>
    public static IReadOnlyDictionary<string, JsonObject> Services { get; } = Read();

    private static Dictionary<string, JsonObject> Read()
    {
        var text = Variable().Replace(
            File.ReadAllText(Repository.GetPath("docker-compose.yml")), match => match.Groups["default"].Value);
        return YamlDocuments.Read(text).Single()["services"]!.AsObject()
            .ToDictionary(service => service.Key, service => service.Value!.AsObject());
    }

    [GeneratedRegex(@"\$\{\w+(:?-(?<default>[^}]*))?\}")]
    private static partial Regex Variable();
}
