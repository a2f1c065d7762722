using System.Text.Json.Nodes;
using k8s;
using k8s.Models;

namespace KvStore.Tests.Deployment;

/// <summary>The resources of <c>deploy/kubernetes</c>, in the types of Kubernetes' own interface.</summary>
internal static class Manifests
{
    /// <summary>Every resource that the kustomization names.</summary>
    public static IReadOnlyList<IKubernetesObject<V1ObjectMeta>> All { get; } =
        [
            .. ReadFile("kustomization.yaml")
                .Single()["resources"]!
                .AsArray()
                .SelectMany(file => ReadFile($"{file}"))
                .Select(Read)
        ];

    /// <summary>The pods by the name of what makes them: kvstore, web, dashboard.</summary>
    public static IReadOnlyDictionary<string, V1PodTemplateSpec> Pods { get; } = All.OfType<V1StatefulSet>()
        .Select(set => (set.Metadata.Name, set.Spec.Template))
        .Concat(All.OfType<V1Deployment>().Select(deployment => (deployment.Metadata.Name, deployment.Spec.Template)))
        .ToDictionary();

    /// <summary>
    /// Reads one resource, twice: the reader of YAML refuses fields that there are not but takes 5 for "5", as the API
    /// server does not; the reader of JSON is the other way about.
    /// </summary>
    /// <exception cref="Exception">A field is unknown, or has a value of another type.</exception>
    public static IKubernetesObject<V1ObjectMeta> Read(JsonNode resource)
    {
        KubernetesYaml.LoadAllFromString(resource.ToJsonString(), strict: true);
        return $"{resource["apiVersion"]} {resource["kind"]}" switch
        {
            "v1 Namespace" => KubernetesJson.Deserialize<V1Namespace>(resource),
            "v1 Service" => KubernetesJson.Deserialize<V1Service>(resource),
            "apps/v1 StatefulSet" => KubernetesJson.Deserialize<V1StatefulSet>(resource),
            "apps/v1 Deployment" => KubernetesJson.Deserialize<V1Deployment>(resource),
            var other => throw new NotSupportedException($"No type is known here for '{other}'."),
        };
    }

    private static IEnumerable<JsonNode> ReadFile(string name) =>
        YamlDocuments.Read(File.ReadAllText(Repository.GetPath("deploy", "kubernetes", name)));
}
