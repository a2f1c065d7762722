using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Docs;

/// <summary>Runs the console examples in the documentation, and compares their output with the page.</summary>
[Collection(AppHostFixture.Name)]
public sealed partial class DocumentationExampleTests(AppHostFixture fixture, ITestOutputHelper output)
    : AppHostTest(fixture, output)
{
    // Each command runs in a new shell, which restores the previous shell's variables and functions from a file.
    private const string RunCommandScript = ". ./shell 2>/dev/null\neval \"$1\"\n{ declare -p; declare -f; } >shell";

    // Stubs Aspire's secrets, makes redis-cli print as it does in a terminal, and ends streaming requests.
    private const string InitialShellState = $$"""
        dotnet() { echo '{{AppHostCluster.ClusterSecret}}'; }
        redis-cli() { command redis-cli --no-raw "$@"; }
        curl() { command curl -sS --max-time 5 "$@"; }
        """;

    [Theory]
    [InlineData(3, 1000, "tutorials/tour.md")]
    [InlineData(5, 0, "reference/commands.md", "reference/http-api.md")] // With W = 5, no read is stale.
    public async Task Every_command_prints_what_the_page_shows(int quorum, int maxDelayMs, params string[] names)
    {
        Fixture.NeedsReplacement = true;
        await Cluster.SetQuorumAsync(quorum);
        await Cluster.SetLagAsync(0, maxDelayMs);
        using var folder = new TemporaryFolder();
        Directory.CreateDirectory(Path.Combine(folder.Path, "KvStore.AppHost"));
        Directory.CreateSymbolicLink(Path.Combine(folder.Path, "KvStore.AppHost", "data"), Cluster.DataPath);
        await File.WriteAllTextAsync(Path.Combine(folder.Path, "shell"), InitialShellState, TestRun.Token);

        var text = string.Concat(names.Select(name => File.ReadAllText(Repository.GetPath("docs", name))));
        var page = Port().Replace(text, MapPort);
        Assert.NotEmpty(Step().Matches(page));
        foreach (Match step in Step().Matches(page))
        {
            if (step.Groups["start"] is { Success: true, Value: var node })
            {
                await Cluster.WaitForExitAsync(Cluster[node]);
                await Cluster.StartAsync(Cluster[node]);
                continue;
            }

            var command = step.Groups["command"].Value;
            var expected = step.Groups["output"].Value.Trim();
            var result = await ChildProcess.RunAsync(
                "bash", ["-c", RunCommandScript, "bash", command], Eventually.Deadline, folder: folder.Path);
            Output.WriteLine($"$ {command}\n{result.Output}{result.Error}");
            Assert.Matches(
                $"(?s)^{Regex.Escape(expected).Replace("…", ".*", StringComparison.Ordinal)}$", result.Output.Trim());
        }

        Fixture.NeedsReplacement = false;
    }

    private string MapPort(Match port)
    {
        if (port.Value == "6391")
        {
            return $"{Cluster.ReaderPort}";
        }

        var node = port.Value[2] == '9' ? Cluster.Primary : Cluster.Nodes[port.Value[3] - '0'];
        return $"{(port.Value[0] == '8' ? node.Address.Port : node.RedisPort)}";
    }

    [GeneratedRegex(@"\b((800|638)[0-5]|8090|639[01])\b")]
    private static partial Regex Port();

    // Matches a command with its output, or an instruction to press Start in the dashboard.
    [GeneratedRegex(
        @"^\$ (?<command>.+)\n(?<output>((?!\$ |```).*\n)*)|\*\*Start\*\* on `(?<start>\w+)`", RegexOptions.Multiline)]
    private static partial Regex Step();
}
