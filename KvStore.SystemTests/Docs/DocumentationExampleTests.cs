using System.Text.RegularExpressions;
using KvStore.Tests.Integration;
using KvStore.Tests.Storage;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Docs;

/// <summary>Runs the pages with commands as their reader does.</summary>
[Collection(IntegrationTests.Name)]
public sealed partial class DocumentationExampleTests(ClusterFixture fixture, ITestOutputHelper output)
    : ClusterTest(fixture, output)
{
    // Every line runs in a shell of its own, which begins where the one before it ended.
    private const string Line = ". ./shell 2>/dev/null\neval \"$1\"\n{ declare -p; declare -f; } >shell";

    // The secret is not in this folder's settings, redis-cli prints as in a terminal, and what goes on for ever is
    // ended.
    private const string Shell = $$"""
        dotnet() { echo 'Parameters:cluster-secret = {{Cluster.Secret}}'; }
        redis-cli() { command redis-cli --no-raw "$@"; }
        curl() { command curl -sS --max-time 5 "$@"; }
        """;

    [Theory]
    [InlineData("tour.md", 3, 1000)]
    [InlineData("commands.md", 5, 0)] // With W = 5 every node shows a write at once. The page needs redis-cli.
    public async Task Every_command_prints_what_the_page_shows(string name, int quorum, int maxDelayMs)
    {
        Cluster.NeedsReplacement = true;
        await Cluster.SetQuorumAsync(quorum);
        await Cluster.SetLagAsync(0, maxDelayMs);
        using var folder = new TemporaryFolder();
        Directory.CreateDirectory(Path.Combine(folder.Path, "KvStore.AppHost"));
        Directory.CreateSymbolicLink(
            Path.Combine(folder.Path, "KvStore.AppHost", "data"), Cluster.GetDataDirectory(""));
        await File.WriteAllTextAsync(Path.Combine(folder.Path, "shell"), Shell);

        var page = Port().Replace(await File.ReadAllTextAsync(Repository.GetPath("docs", name)), PortInTest);
        Assert.NotEmpty(Step().Matches(page));
        foreach (Match step in Step().Matches(page))
        {
            if (step.Groups["start"] is { Success: true, Value: var node })
            {
                await Cluster.WaitForExitAsync(node);
                await Cluster.StartAsync(node);
                continue;
            }

            var command = step.Groups["command"].Value;
            var shown = step.Groups["shown"].Value.Trim();
            var printed = await ChildProcess.RunAsync(
                "bash", ["-c", Line, "bash", command], Cluster.Deadline, folder: folder.Path);
            Output.WriteLine($"$ {command}\n{printed.Output}{printed.Error}");
            Assert.Matches(
                $"(?s)^{Regex.Escape(shown).Replace("…", ".*", StringComparison.Ordinal)}$", printed.Output.Trim());
        }

        Cluster.NeedsReplacement = false;
    }

    private string PortInTest(Match port)
    {
        var node = Cluster.Nodes[port.Value[3] - '0'];
        return $"{(port.Value[0] == '8' ? Cluster.GetHttpAddress(node) : Cluster.GetRedisAddress(node)).Port}";
    }

    [GeneratedRegex(@"\b(800|638)[0-5]\b")]
    private static partial Regex Port();

    // A command with what it prints, or a button that the reader presses.
    [GeneratedRegex(
        @"^\$ (?<command>.+)\n(?<shown>((?!\$ |```).*\n)*)|\*\*Start\*\* on `(?<start>\w+)`", RegexOptions.Multiline)]
    private static partial Regex Step();
}
