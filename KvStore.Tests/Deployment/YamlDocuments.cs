using System.Text.Json.Nodes;
using YamlDotNet.Core;
using YamlDotNet.RepresentationModel;

namespace KvStore.Tests.Deployment;

/// <summary>Converts YAML to JSON with YAML 1.2's typing: <c>5</c> is a number and <c>"5"</c> is a string.</summary>
internal static class YamlDocuments
{
    /// <summary>Parses every document in a YAML stream, expanding merge keys.</summary>
    /// <exception cref="YamlException">The text is not valid YAML, or has a duplicate key.</exception>
    public static IEnumerable<JsonNode> Parse(string yaml)
    {
        var stream = new YamlStream();
        stream.Load(new MergingParser(new Parser(new StringReader(yaml))));
        return stream.Documents.Select(document => ToJson(document.RootNode)).OfType<JsonNode>();
    }

    private static JsonNode? ToJson(YamlNode node) => node switch
    {
        YamlMappingNode mapping => new JsonObject(mapping.Children.Select(
            entry => KeyValuePair.Create(((YamlScalarNode)entry.Key).Value!, ToJson(entry.Value)))),
        YamlSequenceNode sequence => new JsonArray([.. sequence.Children.Select(ToJson)]),
        YamlScalarNode { Style: ScalarStyle.Plain } scalar => ParsePlainScalar(scalar.Value),
        YamlScalarNode scalar => JsonValue.Create(scalar.Value),
        _ => throw new InvalidOperationException($"Unexpected YAML node {node.NodeType} at {node.Start}."),
    };

    private static JsonValue? ParsePlainScalar(string? text) => text switch
    {
        "" or "~" or "null" => null,
        "true" or "false" => JsonValue.Create(text == "true"),
        _ when long.TryParse(text, CultureInfo.InvariantCulture, out var integer) => JsonValue.Create(integer),
        [>= '0' and <= '9', ..] when double.TryParse(text, CultureInfo.InvariantCulture, out var number) =>
            JsonValue.Create(number),
        _ => JsonValue.Create(text),
    };
}
