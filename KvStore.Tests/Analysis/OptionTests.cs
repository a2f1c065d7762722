using KvStore.Analysis.Bench;
using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;
using Spectre.Console.Cli;

namespace KvStore.Tests.Analysis;

/// <summary>What is wrong is said before a run, in one sentence that names it.</summary>
public class OptionTests
{
    public static TheoryData<string, CommandSettings> Wrong => new()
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
        { "no-such-folder", new BenchSettings { Plot = "no-such-folder/plot.svg" } },
    };

    [Theory]
    [MemberData(nameof(Wrong))]
    public void A_wrong_option_is_named(string expected, CommandSettings settings)
    {
        var result = settings.Validate();

        Assert.False(result.Successful);
        Assert.Contains(expected, result.Message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', result.Message!);
    }

    [Fact]
    public void The_defaults_are_right()
    {
        Assert.True(new QuorumSettings().Validate().Successful);
        Assert.True(new BenchSettings().Validate().Successful);
        Assert.True(new BenchSettings { Plot = "plot.svg" }.Validate().Successful);
    }

    [Theory]
    [InlineData("http://127.0.0.1:1")]
    [InlineData("localhost:8000")]
    [InlineData("leader")]
    public async Task A_leader_that_does_not_answer_is_named(string leader)
    {
        var e = await FailAsync(new() { Leader = leader, Output = Path.GetTempPath() });

        Assert.StartsWith(leader, e.Message, StringComparison.Ordinal);
        Assert.DoesNotContain('\n', e.Message);
    }

    [Fact]
    public async Task A_folder_that_cannot_be_written_is_named_before_the_run()
    {
        var folder = Path.Combine(typeof(OptionTests).Assembly.Location, "below");

        var e = await FailAsync(new() { Output = folder });

        Assert.Contains(folder, e.Message, StringComparison.Ordinal);
        Assert.Contains("--output", e.Message, StringComparison.Ordinal);
    }

    private static Task<AnalysisException> FailAsync(QuorumSettings settings) => Assert.ThrowsAsync<AnalysisException>(
        () => new QuorumCommand(RecordedConsole.Create().Console)
            .ExecuteAsync(null!, settings, CancellationToken.None));
}
