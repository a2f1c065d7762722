using System.Text.RegularExpressions;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Comparison;

/// <summary>Redis' benchmark and its Python client. <c>.ci/run</c> installs them.</summary>
[Collection(IntegrationTests.Name)]
public sealed partial class RedisToolTests(ClusterFixture fixture, ITestOutputHelper output)
    : ClusterTest(fixture, output)
{
    private const string Python = "/usr/bin/python3"; // Debian's, to which the package python3-redis belongs.

    [Fact]
    public async Task The_benchmark_has_no_errors()
    {
        var port = $"{Cluster.GetRedisAddress(Cluster.Leader).Port}";

        var printed = (await ChildProcess.RunAsync("redis-benchmark",
            ["-p", port, "-t", "set,get,incr,mset", "-n", "5000", "-P", "10", "-q"], Cluster.Deadline)).EnsureSuccess();

        Assert.Equal(4, Rate().Count(printed.Output));
        Assert.DoesNotContain("Error", printed.Output + printed.Error, StringComparison.OrdinalIgnoreCase);
    }

    [Fact]
    public async Task What_the_page_says_in_Python_finds_the_leader()
    {
        var page = await File.ReadAllTextAsync(Repository.GetPath("docs", "commands.md"));
        var ports = string.Join(", ", Cluster.Nodes.Reverse().Select(node => Cluster.GetRedisAddress(node).Port));
        var program = Example()
            .Match(page)
            .Groups["code"].Value.Replace("range(6380, 6386)", $"[{ports}]", StringComparison.Ordinal);

        var printed = await ChildProcess.RunAsync(
            Python, ["-c", $"{program}\nprint(client.set('from', 'Python'))"], Cluster.Deadline);

        Assert.Equal("True\n", printed.EnsureSuccess().Output);
        Assert.Equal("Python", (await Cluster.ReadAsync(Cluster.Leader, "from"))?.Value);
    }

    [GeneratedRegex("[1-9][0-9.]* requests per second")]
    private static partial Regex Rate();

    [GeneratedRegex("```python\n(?<code>.*?)```", RegexOptions.Singleline)]
    private static partial Regex Example();
}
