using System.Net;

namespace KvStore.Tests.Api;

/// <summary>The leader's reports on the outcome and the timing of writes.</summary>
public sealed class WriteReportTests
{
    [Fact]
    public async Task A_write_that_misses_its_quorum_has_an_unknown_outcome_and_keeps_replicating()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 3, Settings = new() { ["WRITE_QUORUM"] = "2", ["WRITE_TIMEOUT_MS"] = "3000" } });
        await cluster.PauseReplicationAsync("follower2");

        var response = await cluster.Client.PutKeyAsync("k", "v");

        var problem = response.AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.StartsWith(
            "Write quorum not met. Got 1/2 confirmations. ", problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Equal("unknown", problem.GetString("outcome"));
        Assert.Equal(1, problem.GetInt64("replicated_to"));
        Assert.Equal(2, problem.GetInt64("write_quorum"));
        Assert.Null(response.Headers.RetryAfter); // A retry could apply the write twice.

        var version = problem.GetInt64("version");
        var read = (await cluster.Client.GetKeyAsync("k")).AssertOk();
        Assert.Equal("v", read.GetString("value"));
        Assert.Equal(version, read.GetInt64("version"));

        await cluster.ResumeReplicationAsync("follower2");
        await Eventually.WaitForAsync(
            () => cluster.Client.GetJsonAsync($"/writes/{version}?term={problem.GetInt64("term")}"),
            status => status.GetInt64("replicated_to") == 2,
            status => $"{status}",
            "the write to reach both followers");
    }

    // The cluster is new, so no earlier write can displace this one from the list of the slowest.
    [Fact]
    public async Task The_statistics_report_which_followers_a_write_waited_for()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 4,
            Settings = new() { ["WRITE_QUORUM"] = "2", ["MIN_DELAY_MS"] = "5", ["MAX_DELAY_MS"] = "60" },
        });
        var writesBefore = (await cluster.Client.GetJsonAsync("/replication/writes")).GetInt64("writes");

        var write = (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();

        var version = write.GetInt64("version");
        var timeline = await Eventually.WaitForAsync(
            () => cluster.Client.GetJsonAsync($"/writes/{version}"),
            status => status.GetArray("followers").All(follower => follower.HasProperty("confirmed_after_seconds")),
            status => $"{status}",
            "an acknowledgement from every follower");
        var followers = timeline.GetArray("followers");
        Assert.All(followers, follower => Assert.InRange(follower.GetDouble("lag_seconds"), 0.005, 0.06));
        var completedQuorum = followers.OrderBy(follower => follower.GetDouble("confirmed_after_seconds")).ElementAt(1);

        var statistics = await cluster.Client.GetJsonAsync("/replication/writes");
        Assert.Equal(
            ["writes", "min_delay_ms", "max_delay_ms", "write_quorum", "last", "latency", "slowest"],
            statistics.GetPropertyNames());
        Assert.Equal(writesBefore + 1, statistics.GetInt64("writes"));
        Assert.Equal(5, statistics.GetInt64("min_delay_ms"));
        Assert.Equal(60, statistics.GetInt64("max_delay_ms"));
        Assert.Equal(2, statistics.GetInt64("write_quorum"));

        var slowWrite = Assert.Single(statistics.GetArray("slowest"), slow => slow.GetInt64("version") == version);
        Assert.InRange(
            slowWrite.GetDouble("latency_seconds"),
            completedQuorum.GetDouble("lag_seconds"),
            write.GetDouble("latency_seconds"));

        var lastWrite = statistics.GetProperty("last");
        Assert.Equal(version, lastWrite.GetInt64("version"));
        var secondConfirmation = lastWrite.GetArray("confirmed_by")[1];
        Assert.Equal(completedQuorum.GetString("follower"), secondConfirmation.GetString("follower"));
    }
}
