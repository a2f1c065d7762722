using System.Text.RegularExpressions;

namespace KvStore.Tests.Hosting;

/// <summary>Tests what the AppHost tells the developer about a node that cannot start.</summary>
[Collection(nameof(OwnApplicationTests))]
[Trait(Needs.Trait, Needs.Orchestrator)]
[Trait(Speed.Trait, Speed.Medium)]
public sealed class FailedNodeTests
{
    [Fact]
    public async Task Its_error_and_the_ready_message_that_names_it_reach_the_terminal_and_the_dashboard()
    {
        using var data = new TemporaryFolder();
        using var log = new ClusterLog();
        using var firstLog = new ClusterLog();

        // A new cluster needs all of its nodes.
        await (await AppHostCluster.StartAsync(data.Path, firstLog, ["--Followers=2"])).DisposeAsync();
        var directory = Path.Combine(data.Path, "follower2");
        Directory.Move(directory, $"{directory}.old");
        File.WriteAllText(directory, "This file is in the way of the data directory.");

        await using var cluster = await AppHostCluster.StartAsync(data.Path, log, ["--Followers=2"]);

        // The first of each is in the AppHost's log. The harness copies the second from the cluster's own.
        await Eventually.WaitForAsync(
            () => Task.FromResult(log.Find("kvstore | ")),
            lines => lines.Count(line => Regex.IsMatch(line, "follower2: .*The node cannot start")) == 2
                && lines.Count(line => line.Contains("ready, but follower2 is down.", StringComparison.Ordinal)) == 2,
            lines => string.Join('\n', lines),
            "the error and the ready message");
    }
}
