using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Comparison;

/// <summary>Runs <c>redis-benchmark</c> and the documentation's redis-py example against a cluster.</summary>
[Collection(AppHostFixture.Name)]
public sealed partial class RedisToolTests(AppHostFixture fixture, ITestOutputHelper output)
    : AppHostTest(fixture, output)
{
    private const string Python = "/usr/bin/python3"; // The system's Python, which has python3-redis.

    [Fact]
    public async Task Redis_benchmark_reports_no_errors()
    {
        var port = $"{Cluster.Leader.RedisPort}";

        string[] arguments = ["-p", port, "-t", "set,get,incr,mset", "-n", "5000", "-P", "10", "-q"];
        var result = (await ChildProcess.RunAsync("redis-benchmark", arguments, Eventually.Deadline)).EnsureSuccess();

        Assert.Equal(4, RatePattern().Count(result.Output));
        Assert.DoesNotContain("Error", result.Output + result.Error, StringComparison.OrdinalIgnoreCase);
    }

    [Fact]
    public async Task The_Python_example_in_the_docs_finds_the_leader()
    {
        var page = await File.ReadAllTextAsync(Repository.GetPath("docs", "how-to", "connect.md"), TestRun.Token);
        var ports = string.Join(", ", Cluster.Nodes.Reverse().Select(node => node.RedisPort));
        var program = PythonExamplePattern()
            .Match(page)
            .Groups["code"].Value.Replace("range(6380, 6386)", $"[{ports}]", StringComparison.Ordinal);

        var result = await ChildProcess.RunAsync(
            Python, ["-c", $"{program}\nprint(client.set('from', 'Python'))"], Eventually.Deadline);

        Assert.Equal("True\n", result.EnsureSuccess().Output);
        Assert.Equal("Python", await Cluster.Leader.Client.GetValueAsync("from"));
    }

    [GeneratedRegex("[1-9][0-9.]* requests per second")]
    private static partial Regex RatePattern();

    [GeneratedRegex("```python\n(?<code>.*?)```", RegexOptions.Singleline)]
    private static partial Regex PythonExamplePattern();
}
