using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using KvStore.Node.Configuration;
using KvStore.Proxy;
using KvStore.Tests.Deployment;
using KvStore.Transport;
using Microsoft.Extensions.Configuration;
using k8s;
using k8s.Models;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>Checks what the Helm chart renders. These tests need Helm, but no Kubernetes cluster.</summary>
public sealed class ChartTests
{
    private const string Everything = """
        replicas: 9
        tls: {enabled: true}
        web: {enabled: true}
        networkPolicy: {enabled: true}
        primary: {onEveryMachine: true}
        backup: {url: /backups, existingClaim: backups, existingSecret: aws}
        restore: {enabled: true}
        spread: {hosts: required, zones: required}
        monitoring: {otlpEndpoint: "http://collector:4317", serviceMonitor: {enabled: true, labels: {release: a}}}
        imagePullSecrets: [{name: registry}]
        tolerations: [{key: storage, operator: Exists}]
        priorityClassName: high
        podLabels: {team: shop}
        podAnnotations: {owner: shop}
        extraEnv: [{name: SCRUB_RATE_MB, value: "8"}]
        extraVolumes: [{name: extra, emptyDir: {}}]
        extraVolumeMounts: [{name: extra, mountPath: /extra}]
        """;

    // A rollout of parallel pods ignores those that are already down, so only the pod itself can keep the majority.
    [Fact]
    public async Task A_voter_that_is_told_to_stop_waits_until_the_others_can_spare_it()
    {
        var pod = (await RenderedChart.CreateAsync("")).Nodes.Spec.Template.Spec;

        var hook = string.Join(' ', pod.Containers.Single().Lifecycle.PreStop.Exec.Command);
        Assert.Contains("kvstore member wait-to-stop \"$NODE_ID\"", hook, StringComparison.Ordinal);
        Assert.True(pod.TerminationGracePeriodSeconds >= TimeSpan.FromDays(1).TotalSeconds);
    }

    [Theory]
    [InlineData("")]
    [InlineData(Everything)]
    public async Task Mounts_probes_and_Services_refer_to_declared_volumes_and_ports(string values)
    {
        var chart = await RenderedChart.CreateAsync(values);

        foreach (var pod in chart.Pods.Select(pod => pod.Spec))
        {
            var volumes = pod.Volumes.Select(volume => volume.Name).Append("data").ToList();
            foreach (var container in pod.Containers.Concat(pod.InitContainers ?? []))
            {
                Assert.All(container.VolumeMounts, mount => Assert.Contains(mount.Name, volumes));
                V1Probe?[] probes = [container.StartupProbe, container.LivenessProbe, container.ReadinessProbe];
                Assert.All(
                    probes.OfType<V1Probe>(),
                    probe => Assert.Contains(container.Ports, port => port.Name == probe.HttpGet.Port.Value));
            }
        }

        foreach (var (name, service) in chart.GetAll<V1Service>().Select(each => (each.Metadata.Name, each.Spec)))
        {
            var pod = service.Selector.ContainsKey("statefulset.kubernetes.io/pod-name")
                ? chart.Nodes.Spec.Template
                : chart.Pods.Single(pod => service.Selector.All(pod.Metadata.Labels.Contains));
            var ports = pod.Spec.Containers.Single().Ports
                .Where(port => name != "shop-kvstore-reader" || port.Name == "reader")
                .Select(port => port.ContainerPort);
            Assert.Equal(ports, service.Ports.Select(port => port.Port));
        }
    }

    [Theory]
    [InlineData("new", "new")]
    [InlineData("''", "old")]
    [InlineData("null", "old")]
    public async Task The_proxies_can_be_upgraded_before_the_nodes(string imageTag, string expectedTag)
    {
        var chart = await RenderedChart.CreateAsync($"{{image: {{tag: old}}, primary: {{imageTag: {imageTag}}}}}");

        var proxies = chart.GetAll<V1Deployment>().Single();
        Assert.Equal($"kvstore-node:{expectedTag}", proxies.Spec.Template.Spec.Containers.Single().Image);
        Assert.Equal("kvstore-node:old", chart.Nodes.Spec.Template.Spec.Containers.Single().Image);
    }

    [Fact]
    public async Task The_values_of_a_chart_without_an_election_timeout_get_the_default()
    {
        var chart = await RenderedChart.CreateAsync("{electionTimeoutMs: null}");

        var variables = chart.Nodes.Spec.Template.Spec.Containers.Single().Env;
        Assert.DoesNotContain(variables, variable => variable.Name == "ELECTION_TIMEOUT_MS");
    }

    [Theory]
    [InlineData("[]", 1)]
    [InlineData("null", 2)] // Removes the key, as --reuse-values does with the values of an earlier chart.
    [InlineData("[{namespaceSelector: {matchLabels: {team: shop}}}, {ipBlock: {cidr: 10.0.0.0/8}}]", 3)]
    public async Task The_network_policy_covers_all_pods_and_admits_them_and_the_clients(string clients, int sources)
    {
        var chart = await RenderedChart.CreateAsync(
            $"{{web: {{enabled: true}}, networkPolicy: {{enabled: true, clients: {clients}}}}}");

        var policy = chart.GetAll<V1NetworkPolicy>().Single().Spec;
        var rule = Assert.Single(policy.Ingress);
        Assert.Equal(sources, rule.FromProperty.Count);
        Assert.Equal(policy.PodSelector.MatchLabels, rule.FromProperty[0].PodSelector.MatchLabels);
        foreach (var pod in chart.Pods)
        {
            Assert.All(policy.PodSelector.MatchLabels, label => Assert.Contains(label, pod.Metadata.Labels));
            Assert.All(
                pod.Spec.Containers.Single().Ports ?? [],
                port => Assert.Contains(rule.Ports, allowed => allowed.Port.Value == port.Name));
        }
    }

    [Fact]
    public async Task By_default_the_network_policy_covers_the_nodes_and_leaves_the_proxies_open()
    {
        var chart = await RenderedChart.CreateAsync("readReplicas: {count: 1}");

        var policy = chart.GetAll<V1NetworkPolicy>().Single().Spec;
        var components = Assert.Single(policy.PodSelector.MatchExpressions);
        Assert.Equal(
            chart.GetAll<V1StatefulSet>().Select(set => set.Spec.Template.Metadata.Labels[components.Key]),
            components.Values);
        Assert.All(policy.Ingress, rule => Assert.NotEmpty(rule.FromProperty));
        Assert.Empty((await RenderedChart.CreateAsync("networkPolicy: {enabled: false}")).GetAll<V1NetworkPolicy>());
    }

    [Theory]
    [InlineData(true, null)]
    [InlineData(false, "false")]
    public async Task Protected_mode_is_off_only_if_the_values_ask_for_no_password(bool hasPassword, string? expected)
    {
        var chart = await RenderedChart.CreateAsync($"auth: {{requirePassword: {hasPassword}}}");

        var variables = chart.GetEnvironment(chart.Nodes.Spec.Template.Spec.Containers.Single(), "pod");
        Assert.Equal(expected, variables.GetValueOrDefault("PROTECTED_MODE"));
    }

    [Theory]
    [InlineData(1, null)]
    [InlineData(1, 0)]
    [InlineData(2, 1)]
    [InlineData(6, null)]
    [InlineData(9, 4)]
    public async Task Nodes_and_proxies_accept_their_settings(int replicas, int? writeQuorum)
    {
        var chosen = writeQuorum is null ? "" : $"writeQuorum: {writeQuorum}, ";
        var chart = await RenderedChart.CreateAsync(
            $"{{replicas: {replicas}, {chosen}cache: {{size: 2Gi}}, storage: {{quota: 10Ti}}}}");
        var proxy = chart.Get<V1Deployment>("shop-kvstore-primary").Spec.Template;

        var options = NodeOptions.Read(Configure(chart.Nodes.Spec.Template));
        var proxyOptions = ProxyOptions.Read(Configure(proxy));

        Assert.Equal(chart.Get<V1Service>("shop-kvstore-reader").Spec.Ports.Single().Port, proxyOptions.ReaderPort);
        Assert.Equal(replicas, options.Nodes.Count);
        Assert.Equal(writeQuorum, options.WriteQuorum);
        Assert.Equal(0, options.MaxDelayMs);
        Assert.False(options.AllowFlush);
        Assert.Equal(Raft.RaftTimeouts.Default, options.Timeouts);
        Assert.Equal("", options.PreferredLeader);
        Assert.Equal(2L << 30, options.CacheBytes);
        Assert.Equal(10L << 40, options.QuotaBytes);
        Assert.Equal("shop-kvstore/redis-password", options.RedisPassword);
        Assert.True(options.AllowedHosts.Contains($"shop-kvstore-read.{chart.Nodes.Metadata.NamespaceProperty}"));

        IConfiguration Configure(V1PodTemplateSpec pod) => new ConfigurationBuilder()
            .AddInMemoryCollection(chart.GetEnvironment(pod.Spec.Containers.Single(), "shop-kvstore-0"))
            .Build();
    }

    [Fact]
    public async Task Read_replicas_run_elsewhere_and_change_no_other_pod()
    {
        var without = await RenderedChart.CreateAsync("");
        var chart = await RenderedChart.CreateAsync("{readReplicas: {count: 2, nodeSelector: {region: far}}}");
        var replicas = chart.Get<V1StatefulSet>("shop-kvstore-replica").Spec;
        var proxy = chart.Get<V1Deployment>("shop-kvstore-primary").Spec.Template;
        var hook = chart.Get<V1Job>("shop-kvstore-members-after").Spec.Template.Spec.Containers.Single();

        var options = NodeOptions.Read(Configure(replicas.Template));

        Assert.Equal((2, "far"), (replicas.Replicas, replicas.Template.Spec.NodeSelector["region"]));
        Assert.True(options.JoinsAsReadReplica);
        Assert.Contains(options.PeerUrl, ProxyOptions.Read(Configure(proxy)).Seeds.JoinUrls);
        Assert.EndsWith(
            $",{options.NodeId}={options.PeerUrl}".TrimEnd('/'),
            hook.Env.Single(variable => variable.Name == "READ_REPLICAS").Value,
            StringComparison.Ordinal);
        Assert.Equal(
            KubernetesJson.Serialize(without.Nodes),
            KubernetesJson.Serialize(chart.Get<V1StatefulSet>("shop-kvstore")));
        Assert.Equal(
            KubernetesJson.Serialize(without.Get<V1Deployment>("shop-kvstore-primary").Spec.Template),
            KubernetesJson.Serialize(proxy));

        IConfiguration Configure(V1PodTemplateSpec pod) => new ConfigurationBuilder()
            .AddInMemoryCollection(chart.GetEnvironment(pod.Spec.Containers.Single(), "shop-kvstore-replica-1"))
            .Build();
    }

    [Theory]
    [InlineData("{replicas: 1}", "default")]
    [InlineData("{replicas: 1, writeQuorum: 0}", "0")]
    [InlineData("{replicas: 6}", "default")]
    [InlineData("{replicas: 9, writeQuorum: 2}", "2")]
    public async Task The_hooks_pass_the_write_quorum(string values, string quorum)
    {
        var chart = await RenderedChart.CreateAsync(values);

        foreach (var phase in new[] { "before", "after" })
        {
            var hook = chart.Get<V1Job>($"shop-kvstore-members-{phase}").Spec.Template.Spec.Containers.Single();
            Assert.Equal(["$(NODES)", "--write-quorum", quorum], hook.Args);
        }
    }

    [Fact]
    public async Task Scaling_changes_no_running_pod_and_no_Service()
    {
        var small = await RenderedChart.CreateAsync("{replicas: 1, web: {enabled: true}}");
        var large = await RenderedChart.CreateAsync("{replicas: 9, writeQuorum: 2, web: {enabled: true}}");

        Assert.Equal(Describe(small), Describe(large));

        static string Describe(RenderedChart chart) => KubernetesJson.Serialize(
            new object[] { chart.Nodes.Spec.Template, chart.GetAll<V1Deployment>(), chart.GetAll<V1Service>() });
    }

    [Theory]
    [InlineData("false", "http")]
    [InlineData("true", "https")]
    public async Task Every_server_and_its_probes_use_TLS_if_it_is_enabled(string isEnabled, string scheme)
    {
        var chart = await RenderedChart.CreateAsync($"{{tls: {{enabled: {isEnabled}}}, web: {{enabled: true}}}}");

        var servers = chart.Pods.SelectMany(pod => pod.Spec.Containers).Where(each => each.Ports != null).ToList();
        Assert.Equal(3, servers.Count);
        foreach (var server in servers)
        {
            var port = server.Ports.Single(port => port.Name == "http").ContainerPort;
            Assert.Equal($"{scheme}://*:{port}", chart.GetEnvironment(server, "pod")["ASPNETCORE_URLS"]);
            Assert.Equal(scheme, server.ReadinessProbe.HttpGet.Scheme, ignoreCase: true);
        }
    }

    [Fact]
    public async Task The_certificate_names_every_Service_that_a_node_or_a_client_uses()
    {
        var chart = await RenderedChart.CreateAsync(
            "{tls: {enabled: true, extraHosts: [kv.example.com]}, web: {enabled: true}}");
        var largest = await RenderedChart.CreateAsync("replicas: 9");

        var pem = chart.Get<V1Secret>("shop-kvstore-tls").Data["tls.crt"];
        using var certificate = X509CertificateLoader.LoadCertificate(pem);
        var nodes = largest.Get<V1ConfigMap>("shop-kvstore").Data["nodes"].Split(',');
        string[] hosts =
        [
            .. nodes.Select(node => new Uri(node.Split('=')[1]).Host),
            "shop-kvstore-primary", "shop-kvstore-primary.data", "shop-kvstore-primary.data.svc",
            "shop-kvstore-reader", "shop-kvstore-reader.data.svc",
            "shop-kvstore-read.data.svc.cluster.local", "shop-kvstore-web.data.svc", "localhost", "kv.example.com",
        ];
        Assert.All(hosts, host => Assert.True(certificate.MatchesHostname(host)));
    }

    [Theory]
    [InlineData("replicas: 1", null)]
    [InlineData("replicas: 2", "0")]
    [InlineData("replicas: 3", "1")]
    [InlineData("{replicas: 3, writeQuorum: 2}", "0")]
    [InlineData("replicas: 9", "1")]
    public async Task The_disruption_budget_keeps_both_quorums(string values, string? maxUnavailable)
    {
        var chart = await RenderedChart.CreateAsync(values);

        var budget = chart.GetAll<V1PodDisruptionBudget>().SingleOrDefault(budget => budget.Name() == "shop-kvstore");
        Assert.Equal(maxUnavailable, budget?.Spec.MaxUnavailable.Value);
    }

    [Theory]
    [InlineData("10000000")]
    [InlineData("'10000000'")]
    public async Task A_large_restore_index_is_not_rendered_as_a_float(string index)
    {
        var chart = await RenderedChart.CreateAsync($"restore: {{enabled: true, url: 's3://b/p', index: {index}}}");

        var arguments = chart.Nodes.Spec.Template.Spec.InitContainers.Single().Args;
        Assert.Equal("backup restore --url s3://b/p --index 10000000", string.Join(' ', arguments));
    }

    [Fact]
    public async Task Limits_and_policies_reach_the_nodes()
    {
        var chart = await RenderedChart.CreateAsync(
            "eviction: [{database: 0, policy: noeviction}, {database: shared, maxSize: 2Gi, policy: allkeys-lru}]");

        var variables = chart.Nodes.Spec.Template.Spec.Containers[0].Env
            .Where(variable => variable.Name.StartsWith("MAXMEMORY", StringComparison.Ordinal));
        Assert.Equal(
            ["MAXMEMORY_POLICY_DB0=noeviction", "MAXMEMORY_POLICY=allkeys-lru", "MAXMEMORY=2048mb"],
            variables.Select(variable => $"{variable.Name}={variable.Value}"));
    }

    [Fact]
    public async Task Each_shard_selects_only_its_own_pods_and_names_all_shards()
    {
        var chart = await RenderedChart.CreateAsync($"{Everything}\nshards: 3");

        var shards = chart.GetAll<V1StatefulSet>().Select(set => set.Spec).ToList();
        Assert.Equal(3, shards.Count);
        Assert.All(
            shards.Select(shard => shard.Selector.MatchLabels),
            selector => Assert.Single(chart.Pods, pod => selector.All(pod.Metadata.Labels.Contains)));
        var services = chart.GetAll<V1Service>().Select(service => service.Metadata.Name).ToList();
        foreach (var (index, pod) in shards.Select(shard => shard.Template.Spec).Index())
        {
            var variables = chart.GetEnvironment(pod.Containers[0], "pod");
            var options = ShardOptions.Read(new(variables.GetValueOrDefault))!;
            Assert.Equal($"shard{index + 1}", options.Name);
            Assert.Equal($"{options.Shards[index].Host}:6391", variables["READER_ADDRESS"]);
            var readerService = chart.Get<V1Service>(options.Shards[index].Host.Split('.')[0]);
            Assert.Equal("ClientIP", readerService.Spec.SessionAffinity);
            Assert.All(options.Shards, shard => Assert.Contains(shard.Host.Split('.')[0], services));
            Assert.Contains($"/backups/{options.Name}", pod.InitContainers[0].Args);
        }
    }

    [Fact]
    public async Task The_alert_rules_are_copied_unchanged()
    {
        var file = Repository.GetPath("deploy", "monitoring", "alerts.yml");

        var chart = await RenderedChart.CreateAsync("", "--set-file", $"monitoring.prometheusRule.rules={file}");

        var expected = YamlDocuments.Parse(await File.ReadAllTextAsync(file, TestRun.Token)).Single();
        var actual = chart.Documents.Single(document => $"{document["kind"]}" == "PrometheusRule")["spec"];
        Assert.True(JsonNode.DeepEquals(expected, actual));
    }

    [Theory]
    [InlineData("replicas: 10", "replicas")]
    [InlineData("shards: 17", "shards")]
    [InlineData("{shards: 2, fullnameOverride: payments-session-cache-production-eu-kvstore}", "at most 40")]
    [InlineData("{shards: 2, primary: {service: {type: LoadBalancer}}}", "must be ClusterIP")]
    [InlineData("{shards: 2, restore: {enabled: true, url: /b, index: 5}}", "concern one shard")]
    [InlineData("replicaCount: 5", "replicaCount")]
    [InlineData("writeQuorum: 3", "must be from 1 to 2 for replicas=3")]
    [InlineData("writeQuorum: 0", "must be from 1 to 2 for replicas=3")]
    [InlineData("storage: {size: 10000000}", "storage/size")]
    [InlineData("cache: {size: '512'}", "cache/size")]
    [InlineData("eviction: [{database: 1, policy: lru}]", "eviction/0/policy")]
    [InlineData("eviction: [{policy: allkeys-lru}]", "database")]
    [InlineData("eviction: [{database: 1, policy: noeviction}, {database: 1, policy: allkeys-lru}]", "two items")]
    [InlineData("extraEnv: [{name: A, value: 10000000}]", "extraEnv/0/value")]
    [InlineData("backup: {url: /backups}", "Set backup.existingClaim")]
    [InlineData("restore: {enabled: true}", "needs restore.url")]
    [InlineData("restore: {enabled: true, index: 5, snapshotFile: /a}", "only one of")]
    public async Task An_invalid_value_is_explained(string values, string message)
    {
        var result = await RenderedChart.RunAsync(values);

        Assert.NotEqual(0, result.ExitCode);
        Assert.Contains(message, result.Error, StringComparison.Ordinal);
    }
}
