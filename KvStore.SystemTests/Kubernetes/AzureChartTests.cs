using k8s.Models;
using KvStore.Backup;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>Checks what the Helm chart renders for backups to Azure. These tests need only Helm.</summary>
public sealed class AzureChartTests
{
    private const string Endpoint = "https://shop.blob.example";
    private const string ClientId = "11111111-2222-3333-4444-555555555555";
    private const string Label = "azure.workload.identity/use";

    [Fact]
    public async Task Only_the_nodes_and_their_restore_get_the_workload_identity()
    {
        var chart = await RenderedChart.CreateAsync($$$"""
            backup: {url: "azblob://backups/shop", azure: {endpoint: "{{{Endpoint}}}", clientId: "{{{ClientId}}}"}}
            restore: {enabled: true}
            readReplicas: {count: 1}
            web: {enabled: true}
            podLabels: {team: shop}
            serviceAccount: {annotations: {owner: shop}}
            """);

        var account = chart.Get<V1ServiceAccount>("shop-kvstore").Metadata;
        Assert.Equal(ClientId, account.Annotations["azure.workload.identity/client-id"]);
        Assert.Equal("shop", account.Annotations["owner"]);
        var nodes = chart.Pods.Where(pod => pod.Metadata.Labels.ContainsKey(Label)).ToList();
        Assert.Equal([account.Name, account.Name], nodes.Select(pod => pod.Spec.ServiceAccountName));
        Assert.All(nodes, pod => Assert.Equal("true", pod.Metadata.Labels[Label]));
        Assert.All(nodes, pod => Assert.Equal("shop", pod.Metadata.Labels["team"]));
        foreach (var container in nodes[0].Spec.Containers.Append(nodes[0].Spec.InitContainers.Single()))
        {
            var variables = chart.GetEnvironment(container, "pod");
            var settings = AzureBlobSettings.Parse(variables["BACKUP_URL"]!, variables.GetValueOrDefault);
            Assert.Equal($"{Endpoint}/backups", settings.Account.ContainerUrl.AbsoluteUri);
            Assert.Equal("WorkloadIdentityCredential", variables["AZURE_TOKEN_CREDENTIALS"]);
        }
    }

    // Null removes the key, as --reuse-values does with the values of an earlier chart.
    [Theory]
    [InlineData("{}")]
    [InlineData("null")]
    public async Task A_connection_string_in_a_Secret_needs_no_identity(string azure)
    {
        var chart = await RenderedChart.CreateAsync(
            $"backup: {{url: 'azblob://backups', existingSecret: storage, azure: {azure}}}");

        var pod = chart.Nodes.Spec.Template;
        Assert.Equal("storage", pod.Spec.Containers[0].EnvFrom.Single().SecretRef.Name);
        Assert.DoesNotContain(pod.Spec.Containers[0].Env, variable => variable.Name.Contains("AZURE"));
        Assert.DoesNotContain(Label, pod.Metadata.Labels);
    }

    [Theory]
    [InlineData("backup.url=azblob://backups", "needs a storage account")]
    [InlineData($"backup.azure.endpoint={Endpoint}", "needs an identity")]
    [InlineData($"backup.azure.clientId={ClientId}", "needs backup.azure.endpoint")]
    [InlineData($"backup.azure.endpoint={Endpoint}/?sig=a,backup.azure.clientId={ClientId}", "/backup/azure/endpoint")]
    [InlineData(
        $"backup.azure.endpoint={Endpoint},backup.azure.clientId={ClientId},serviceAccount.name=own",
        "Give that account the annotation")]
    public async Task Values_with_which_the_nodes_could_not_sign_in_are_refused(string values, string cause)
    {
        var result = await RenderedChart.RunAsync("", "--set", values);

        Assert.NotEqual(0, result.ExitCode);
        Assert.Contains(cause, result.Error, StringComparison.Ordinal);
    }
}
