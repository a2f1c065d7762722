using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using KvStore.Tests.Proxy;
using KvStore.Tests.Sharding;

namespace KvStore.Tests.Deployment;

/// <summary>
/// Checks that <c>deploy/monitoring</c> agrees with the reference pages and with what real nodes export. The nightly
/// run tests the behaviour of the rules, which needs <c>promtool</c>.
/// </summary>
public sealed partial class MonitoringFilesTests
{
    private static readonly JsonNode[] Rules =
        [.. GetItems(ReadYaml("alerts.yml"), "groups").SelectMany(group => GetItems(group, "rules"))];

    private static IEnumerable<JsonNode> Alerts => Rules.Where(rule => rule["alert"] is not null);

    [Fact]
    public void Each_alert_links_to_its_own_entry_in_the_reference()
    {
        var entries = AlertHeading().Matches(ReadReference("alerts.md")).Select(match => match.Groups["name"].Value);

        Assert.Equal(Alerts.Select(alert => $"{alert["alert"]}"), entries);
        Assert.All(Alerts, alert => Assert.Equal(
            $"docs/reference/alerts.md#{$"{alert["alert"]}".ToLowerInvariant()}",
            $"{alert["annotations"]!["runbook_url"]}"));
    }

    [Fact]
    public void Each_alert_has_a_test_in_which_it_fires()
    {
        var firing = GetItems(ReadYaml("alerts.test.yml"), "tests")
            .SelectMany(test => GetItems(test, "alert_rule_test"))
            .Where(expectation => GetItems(expectation, "exp_alerts").Any())
            .Select(expectation => $"{expectation["alertname"]}");

        Assert.Empty(Alerts.Select(alert => $"{alert["alert"]}").Except(firing));
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task The_rules_the_dashboard_and_the_reference_name_the_metrics_that_are_exported()
    {
        var dashboard = JsonNode.Parse(ReadFile("grafana/dashboards/kvstore.json"))!;
        var queries = GetItems(dashboard, "panels").SelectMany(panel => GetItems(panel, "targets"));
        var used = Rules.Concat(queries).SelectMany(query => FindNames($"{query["expr"]}")).ToHashSet();

        // The scrape configuration and the recording rules define these.
        used.Remove("kvstore_cluster");
        used.ExceptWith(Rules.Select(rule => $"{rule["record"]}"));

        using var authority = new TestCertificateAuthority("test authority");
        using var backups = new TemporaryFolder();
        var settings = authority.IssueNodeSettings("127.0.0.1");
        settings["BACKUP_URL"] = new Uri(backups.Path).AbsoluteUri;
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Scheme = "https", Settings = settings });
        await using var proxy = await cluster.StartProxyAsync();
        await cluster.Client.PutKeyAsync("city", "Soroca");
        await using TestShard first = new("shard1"), second = new("shard2");
        await TestShard.StartAllAsync(first, second);
        HttpClient[] clients = [cluster.Client, proxy.Client, first.Nodes.Client];

        var exported = await Eventually.WaitForAsync(
            async () => string.Concat(await Task.WhenAll(clients.Select(client => client.GetStringAsync("/metrics")))),
            text => used.IsSubsetOf(FindNames(text)),
            text => $"missing {string.Join(", ", used.Except(FindNames(text)))}",
            "every metric and label in use to be exported");

        var families = MetricFamily().Matches(exported).Select(family => family.Groups["name"].Value).ToList();
        Assert.NotEmpty(families);
        Assert.Empty(families.Except(FindNames(ReadReference("telemetry.md"))));
    }

    private static string ReadFile(string path) => File.ReadAllText(Repository.GetPath("deploy", "monitoring", path));

    private static string ReadReference(string page) => File.ReadAllText(Repository.GetPath("docs", "reference", page));

    private static JsonNode ReadYaml(string path) => YamlDocuments.Parse(ReadFile(path)).Single();

    private static IEnumerable<JsonNode> GetItems(JsonNode node, string property) =>
        node[property]?.AsArray().OfType<JsonNode>() ?? [];

    private static IEnumerable<string> FindNames(string text) => Name().Matches(text).Select(name => name.Value);

    // The name of a metric, a label or a recording rule.
    [GeneratedRegex(@"[\w:]*(kvstore|dotnet)_[\w:]+")]
    private static partial Regex Name();

    [GeneratedRegex(@"(?m)^# TYPE (?<name>kvstore_\w+)")]
    private static partial Regex MetricFamily();

    [GeneratedRegex(@"(?m)^## (?<name>KvStore\w+)")]
    private static partial Regex AlertHeading();
}
