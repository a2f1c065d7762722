using System.CommandLine;
using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;
using KvStore.Benchmarks;
using KvStore.Client;

namespace KvStore.Tests.Analysis;

/// <summary>An invalid command-line option is reported before the run starts, in one line that names it.</summary>
public class OptionTests
{
    public static TheoryData<string, IToolSettings> InvalidSettings => new()
    {
        { "--writes", new QuorumSettings { Writes = 1 } },
        { "--connections", new BenchSettings { Connections = [50, 0] } },
        { "--seconds", new BenchSettings { Seconds = double.NaN } },
        { "--keys", new BenchSettings { Keys = 0 } },
        { "--value-bytes", new BenchSettings { ValueBytes = (1 << 20) + 1 } },
        { "fewer keys", new BenchSettings { ValueBytes = 1 << 20 } },
        { "--followers", new BenchSettings { Followers = 1 } },
        { "--plot", new BenchSettings { Plot = "plot.png" } },
        { "--catch-up", new BenchSettings { CatchUp = true, Reads = true } },
        { "--new-member", new BenchSettings { NewMember = true, CatchUp = true } },
        { "at most 7", new BenchSettings { NewMember = true, Followers = 8 } },
        { "no-such-directory", new BenchSettings { Plot = "no-such-directory/plot.svg" } },
        { "--rounds", new BenchSettings { Rounds = 0 } },
        { "need --workloads", new BenchSettings { Rows = "get" } },
        { "--workloads", new BenchSettings { Workloads = true, Connections = [1, 50] } },
        { "--rows contains 'gte'", new BenchSettings { Workloads = true, Rows = "zrank,gte" } },
        { "--rows contains 'http'", new BenchSettings { Workloads = true, Rows = "sidekiq,http" } },
        { "--systems contains 'etcd'", new BenchSettings { Workloads = true, Systems = "etcd" } },
        { "--baseline", new BenchSettings { Workloads = true, Baseline = "no-such-directory" } },
        { "--cache-size-mb", new BenchSettings { Workloads = true, CacheSizeMb = 0 } },
        { "another benchmark", new BenchSettings { LargeData = true, Workloads = true } },
        { "--keys must be at least", new BenchSettings { LargeData = true, Keys = 10 } },
        { "hashes", new BenchSettings { LargeData = true, Keys = 100_000_000, ValueBytes = 1 } },
        { "--rows contains 'get'", new BenchSettings { LargeData = true, Rows = "get" } },
        { "--shards takes only", new BenchSettings { Shards = true, Eviction = true } },
        { "from 1 to 100", new BenchSettings { Shards = true, CpuPercent = 0 } },
        { "needs --node-modules", new BenchSettings { Shards = true, Rows = "bullmq" } },
        { "--readers takes only", new BenchSettings { Readers = true, Reads = true } },
        { "needs --shards", new BenchSettings { CpuPercent = 5 } },
    };

    [Theory]
    [MemberData(nameof(InvalidSettings))]
    public void The_validation_error_names_the_invalid_option(string expected, IToolSettings settings)
    {
        var error = settings.FindError();

        Assert.NotNull(error);
        Assert.Contains(expected, error, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', error);
    }

    [Fact]
    public void The_defaults_are_valid()
    {
        Assert.Null(new QuorumSettings().FindError());
        Assert.Null(new BenchSettings().FindError());
        Assert.Null(new BenchSettings { Workloads = true }.FindError());
        Assert.Null(new BenchSettings { LargeData = true }.FindError());
        Assert.Null(new BenchSettings { Plot = "plot.svg" }.FindError());
    }

    [Fact]
    public async Task Options_that_are_given_replace_their_defaults_and_are_validated()
    {
        var settings = await BindAsync("--reads --connections=2 --connections 7 --seconds 0.5");
        var workloads = await BindAsync("--workloads --rows get");

        Assert.Equal([2, 7], settings.Connections);
        Assert.Equal((true, 0.5, 5), (settings.Reads, settings.Seconds, settings.Rounds));
        Assert.Equal([50], workloads.Connections);
        Assert.True((await BindAsync("--commands --rows http,transfers")).Direct);
        Assert.Equal(("get", 1.0, 3), (workloads.Rows, workloads.Seconds, workloads.Rounds));
        await Assert.ThrowsAsync<AnalysisException>(() => BindAsync("--rounds 0"));

        static async Task<BenchSettings> BindAsync(string commandLine)
        {
            BenchSettings? bound = null;
            var command = new Command("benchmarks");
            BenchSettings.CreateBinder().Attach(command, (given, _) =>
            {
                bound = given;
                return Task.FromResult(0);
            });
            await command.Parse(commandLine).InvokeAsync(
                new() { EnableDefaultExceptionHandler = false, ProcessTerminationTimeout = null });
            return bound!;
        }
    }

    [Theory]
    [InlineData("http://127.0.0.1:1", "http://127.0.0.1:1 cannot be reached")]
    [InlineData("localhost:8000", "'localhost:8000' is not a node's URL")]
    [InlineData("leader", "'leader' is not a node's URL")]
    public async Task An_unreachable_or_malformed_leader_URL_is_reported(string leader, string expected)
    {
        var error = await AssertFailsAsync(new() { Leader = leader, Output = Path.GetTempPath() });

        Assert.StartsWith(expected, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', error.Message);
    }

    [Fact]
    public async Task An_unwritable_output_directory_is_reported_before_the_run()
    {
        // A path below a regular file is unwritable even for root.
        var directory = Path.Combine(typeof(OptionTests).Assembly.Location, "subdirectory");

        var error = await AssertFailsAsync(new() { Output = directory });

        Assert.Contains(directory, error.Message, StringComparison.Ordinal);
        Assert.Contains("--output", error.Message, StringComparison.Ordinal);
    }

    private static async Task<Exception> AssertFailsAsync(QuorumSettings settings)
    {
        var command = new QuorumCommand(TextWriter.Null);
        var error = await Record.ExceptionAsync(() => command.RunAsync(settings, CancellationToken.None));

        // The program prints any other exception with its stack trace.
        Assert.True(error is AnalysisException or NodeException, $"{error}");
        return error;
    }
}
