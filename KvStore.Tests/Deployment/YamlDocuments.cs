using System.Text.Json.Nodes;
using YamlDotNet.Core;
using YamlDotNet.RepresentationModel;

namespace KvStore.Tests.Deployment;

/// <summary>YAML as JSON, with the types that YAML 1.2 gives: <c>5</c> is a number and <c>"5"</c> is text.</summary>
internal static class YamlDocuments
{
    /// <summary>Every document of a text.</summary>
    /// <exception cref="YamlException">It is not YAML, or has a key twice.</exception>
    public static IEnumerable<JsonNode> Read(string yaml)
    {
        var stream = new YamlStream();
        stream.Load(new MergingParser(new Parser(new StringReader(yaml)))); // What `<<` refers to stands where it does.
        return stream.Documents.Select(document => Convert(document.RootNode)).OfType<JsonNode>();
    }

    private static JsonNode? Convert(YamlNode node) => node switch
    {
        YamlMappingNode map => new JsonObject(
            map.Children.Select(pair => KeyValuePair.Create(((YamlScalarNode)pair.Key).Value!, Convert(pair.Value)))),
        YamlSequenceNode list => new JsonArray([.. list.Children.Select(Convert)]),
        YamlScalarNode { Style: ScalarStyle.Plain, Value: "" or "~" or "null" } => null,
        YamlScalarNode { Style: ScalarStyle.Plain, Value: "true" or "false" } scalar =>
            JsonValue.Create(scalar.Value == "true"),
        YamlScalarNode { Style: ScalarStyle.Plain } scalar
            when long.TryParse(scalar.Value, CultureInfo.InvariantCulture, out var whole)
            => JsonValue.Create(whole),
        YamlScalarNode { Style: ScalarStyle.Plain, Value: [>= '0' and <= '9', ..] } scalar
            when double.TryParse(scalar.Value, CultureInfo.InvariantCulture, out var number) =>
            JsonValue.Create(number),
        YamlScalarNode scalar => JsonValue.Create(scalar.Value),
        _ => throw new InvalidOperationException($"Not expected in these files: {node.NodeType} at {node.Start}."),
    };
}
