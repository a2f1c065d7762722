namespace KvStore.Tests.Deployment;

/// <summary>Checks that the TLS overlay agrees with <c>docker-compose.yml</c>.</summary>
public sealed class ComposeOverlayTests
{
    [Fact]
    public void The_TLS_overlay_lists_the_same_nodes_with_https()
    {
        var overlay = File.ReadAllText(Repository.GetPath("docker-compose.tls.yml"));
        var nodes = $"{ComposeFile.Services["leader"]["environment"]!["NODES"]}";

        Assert.Contains(nodes.Replace("http:", "https:", StringComparison.Ordinal), overlay, StringComparison.Ordinal);
        foreach (var service in ComposeFile.Services.Keys.Except(["dashboard"]))
        {
            Assert.Contains($"\n  {service}:\n", overlay, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void With_the_TLS_overlay_every_program_listens_for_https_on_its_usual_port()
    {
        var overlay = YamlDocuments.Parse(File.ReadAllText(Repository.GetPath("docker-compose.tls.yml"))).Single();

        foreach (var service in ComposeFile.Services.Keys.Except(["dashboard"]))
        {
            var plain = ComposeFile.Services[service]["environment"]!;
            var secure = overlay["services"]![service]!["environment"]!;
            var url = $"{secure["PUBLIC_URL"]}";
            Assert.Equal($"https://*:{plain["HTTP_PORTS"]}", $"{secure["ASPNETCORE_URLS"]}");
            Assert.Equal(plain["PUBLIC_URL"] is not null, url.StartsWith("https://", StringComparison.Ordinal));
        }
    }

    [Fact]
    public void With_the_TLS_overlay_the_page_has_no_HTTP_port_to_warn_about()
    {
        var overlay = YamlDocuments.Parse(File.ReadAllText(Repository.GetPath("docker-compose.tls.yml"))).Single();

        Assert.Equal("", overlay["services"]!["web"]!["environment"]!["HTTP_PORTS"]?.ToString());
    }
}
