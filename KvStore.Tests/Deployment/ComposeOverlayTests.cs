namespace KvStore.Tests.Deployment;

/// <summary>Checks that the hand-written TLS overlay agrees with the generated <c>docker-compose.yml</c>.</summary>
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
}
