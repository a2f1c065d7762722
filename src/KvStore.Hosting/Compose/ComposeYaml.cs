using Aspire.Hosting.ApplicationModel;
using YamlDotNet.RepresentationModel;
using YamlDotNet.Serialization;
using YamlDotNet.Serialization.NamingConventions;

namespace KvStore.Hosting;

/// <summary>Formats a Compose file, in which the settings that all nodes share appear once.</summary>
internal static class ComposeYaml
{
    /// <summary>Returns a file with the services and their named volumes.</summary>
    public static string FormatServices(DistributedApplicationModel model, Dictionary<string, ComposeService> services)
    {
        var volumes = model.Resources
            .Where(resource => services.ContainsKey(resource.Name))
            .SelectMany(resource => resource.Annotations.OfType<ContainerMountAnnotation>())
            .Where(mount => mount is { Type: ContainerMountType.Volume, Source: not null })
            .Select(mount => mount.Source!)
            .Distinct()
            .ToDictionary(name => name, _ => new { });
        return Format(model, new { services, volumes });
    }

    /// <summary>Returns the text of a document whose <c>services</c> include every node.</summary>
    public static string Format(DistributedApplicationModel model, object document)
    {
        var root = ToYaml(document);
        var nodeServices = model.Resources.OfType<KvStoreResource>()
            .SelectMany(shard => shard.Nodes)
            .Where(node => !node.IsExcludedFromPublish())
            .Select(node => (YamlMappingNode)root["services"][node.Name])
            .ToArray();
        var nodeEnvironments = nodeServices.Select(service => (YamlMappingNode)service["environment"]).ToArray();
        var anchors = new YamlMappingNode
        {
            { "x-node-environment", ExtractCommonEntries("node-environment", nodeEnvironments) },
            { "x-node", ExtractCommonEntries("node", nodeServices) },
        };
        return Serialize(new YamlMappingNode(anchors.Concat(root)));
    }

    // Moves the entries that all mappings share into a new anchored mapping, which each of them then merges with `<<`.
    private static YamlMappingNode ExtractCommonEntries(string anchor, YamlMappingNode[] mappings)
    {
        var commonEntries = mappings[0].Where(entry => mappings.All(mapping => mapping.Contains(entry)));
        var common = new YamlMappingNode(commonEntries) { Anchor = anchor };
        foreach (var mapping in mappings)
        {
            var remainingEntries = mapping.Where(entry => !common.Children.ContainsKey(entry.Key)).ToArray();
            mapping.Children.Clear();
            mapping.Add("<<", common);
            foreach (var (key, value) in remainingEntries)
            {
                mapping.Add(key, value);
            }
        }

        return common;
    }

    private static YamlMappingNode ToYaml(object value)
    {
        var serializer = new SerializerBuilder()
            .WithQuotingNecessaryStrings(quoteYaml1_1Strings: true)
            .DisableAliases()
            .ConfigureDefaultValuesHandling(DefaultValuesHandling.OmitNull | DefaultValuesHandling.OmitEmptyCollections)
            .WithNamingConvention(UnderscoredNamingConvention.Instance)
            .Build();
        var stream = new YamlStream();
        stream.Load(new StringReader(serializer.Serialize(value)));
        return (YamlMappingNode)stream.Documents[0].RootNode;
    }

    private static string Serialize(YamlMappingNode root)
    {
        const string DocumentEndMarker = "...\n";
        using var writer = new StringWriter();
        new YamlStream(new YamlDocument(root)).Save(writer, assignAnchors: false);
        return writer.ToString().ReplaceLineEndings("\n")[..^DocumentEndMarker.Length];
    }
}
