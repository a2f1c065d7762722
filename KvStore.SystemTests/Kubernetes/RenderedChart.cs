using System.Text.Json.Nodes;
using k8s;
using k8s.Models;
using KvStore.Tests.Deployment;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>The resources that <c>helm template</c> renders for the release "shop" in the namespace "data".</summary>
internal sealed class RenderedChart(IReadOnlyList<JsonNode> documents)
{
    public static string Folder { get; } = Repository.GetPath("deploy", "helm", "kvstore");

    public IReadOnlyList<JsonNode> Documents => documents;

    public V1StatefulSet Nodes => GetAll<V1StatefulSet>().Single();

    /// <summary>The pods of all workloads, hooks and tests.</summary>
    public IEnumerable<V1PodTemplateSpec> Pods =>
    [
        .. GetAll<V1StatefulSet>().Select(set => set.Spec.Template),
        .. GetAll<V1Deployment>().Select(deployment => deployment.Spec.Template),
        .. GetAll<V1DaemonSet>().Select(daemonSet => daemonSet.Spec.Template),
        .. GetAll<V1Job>().Select(job => job.Spec.Template),
        .. GetAll<V1Pod>().Select(pod => new V1PodTemplateSpec { Metadata = pod.Metadata, Spec = pod.Spec }),
    ];

    /// <summary>Renders the chart, and checks the built-in resources for unknown fields.</summary>
    /// <param name="values">The text of a values file.</param>
    public static async Task<RenderedChart> CreateAsync(string values, params string[] arguments)
    {
        var result = (await RunAsync(values, arguments)).EnsureSuccess();
        var documents = YamlDocuments.Parse(result.Output).ToList();
        foreach (var document in documents.Where(IsBuiltIn))
        {
            KubernetesYaml.LoadAllFromString(document.ToJsonString(), strict: true);
        }

        return new RenderedChart(documents);

        static bool IsBuiltIn(JsonNode document) => !$"{document["apiVersion"]}".Contains('.');
    }

    /// <summary>Runs <c>helm template</c>.</summary>
    /// <param name="values">The text of a values file.</param>
    public static async Task<ProcessResult> RunAsync(string values, params string[] arguments)
    {
        var file = Path.GetTempFileName();
        try
        {
            await File.WriteAllTextAsync(file, values);
            return await ChildProcess.RunAsync(
                Prerequisites.FindProgram("helm"),
                ["template", "shop", Folder, "--namespace", "data", "--values", file, .. arguments],
                TimeSpan.FromMinutes(1));
        }
        finally
        {
            File.Delete(file);
        }
    }

    /// <summary>Parses the resources of one kind. Like the API server, it rejects 5 in place of "5".</summary>
    public IEnumerable<T> GetAll<T>() => documents
        .Where(document => $"V1{document["kind"]}" == typeof(T).Name)
        .Select(document => KubernetesJson.Deserialize<T>(document));

    public T Get<T>(string name)
        where T : IMetadata<V1ObjectMeta> => GetAll<T>().Single(resource => resource.Metadata.Name == name);

    /// <summary>Returns the environment of a container in a pod, with a placeholder for each secret.</summary>
    public Dictionary<string, string?> GetEnvironment(V1Container container, string podName)
    {
        return container.Env.ToDictionary(variable => variable.Name, Resolve);

        string? Resolve(V1EnvVar variable) => variable.ValueFrom switch
        {
            null => variable.Value.Replace("$(NODE_ID)", podName, StringComparison.Ordinal),
            { ConfigMapKeyRef: { Optional: true } source }
                when !Get<V1ConfigMap>(source.Name).Data.ContainsKey(source.Key) => null,
            { ConfigMapKeyRef: { } source } => Get<V1ConfigMap>(source.Name).Data[source.Key],
            { SecretKeyRef: { } source } => $"{source.Name}/{source.Key}",
            _ => podName,
        };
    }
}
