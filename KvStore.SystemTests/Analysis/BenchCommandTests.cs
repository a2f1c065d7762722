using System.Text.RegularExpressions;
using KvStore.Benchmarks;

namespace KvStore.SystemTests.Analysis;

/// <summary>Runs the benchmarks end to end, with a small workload, against node processes.</summary>
[Collection(ExclusiveTests.Name)]
public sealed partial class BenchCommandTests : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-bench-tests-");

    public void Dispose() => _directory.Delete(recursive: true);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_benchmark_runs_without_errors_and_the_nodes_converge(bool reads)
    {
        var settings = new BenchSettings
        {
            Alone = true,
            Reads = reads,
            Connections = [2, 20],
            Seconds = 0.05,
            Keys = 100,
        };

        await RunAndVerifyAsync(settings, expectedRows: reads ? 4 : 6, expectedNodes: 6);
    }

    [Fact]
    public async Task The_plot_has_a_line_for_every_target_with_and_without_a_killed_follower()
    {
        var plotPath = Path.Combine(_directory.FullName, "plot.svg");
        var settings = new BenchSettings
        {
            Alone = true,
            Followers = 2,
            ValueBytes = 1 << 20,
            Connections = [1],
            Seconds = 0.05,
            Keys = 2,
            Plot = plotPath,
        };

        await RunAndVerifyAsync(settings, expectedRows: 6, expectedNodes: 2);

        var svg = await File.ReadAllTextAsync(plotPath, TestRun.Token);
        string[] targets = ["KvStore, RESP", "KvStore, RESP with WAIT", "KvStore, HTTP"];
        Assert.All(targets, target => Assert.Contains($"\t{target}\n", svg));
        Assert.Equal(7, svg.AsSpan().Count("stroke-dasharray")); // Three lines per panel, and one in the legend.
    }

    [Theory]
    [InlineData("leader-200", "syncs in")]
    [InlineData("hang", "for its disk")]
    public async Task A_leader_with_a_bad_disk_is_replaced_once_and_without_an_error(string row, string reason)
    {
        var (console, writer) = RecordedConsole.Create();
        var settings = new BenchSettings { SlowDisk = true, Rows = row, Seconds = 20 };

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.Matches($"│ 0 +│ 1 +│ follower[12] .*{reason}", writer.ToString());
    }

    [Theory]
    [InlineData("frozen")]
    [InlineData("stopped")]
    [InlineData("busy")]
    [InlineData("tls")]
    public async Task A_failover_causes_no_error_and_loses_nothing(string row)
    {
        var (console, writer) = RecordedConsole.Create();
        using var folder = new TemporaryFolder();
        var settings = new BenchSettings { Failover = true, Alone = true, Rows = row, Rounds = 1 };

        await new BenchCommand(console).RunAsync(settings with { Output = folder.Path }, CancellationToken.None);

        Assert.Matches("│ KvStore +(│ [0-9,]+ +){2}│ 0 +│ 0 +│", writer.ToString());
        Assert.True(File.Exists(Path.Combine(folder.Path, "failover-3.png")));
    }

    [Fact]
    public async Task Only_Redis_loses_writes_when_its_leader_is_cut_off()
    {
        var (console, writer) = RecordedConsole.Create();
        var settings = new BenchSettings { Failover = true, Rows = "cut", Rounds = 1, Output = _directory.FullName };

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.Matches("│ KvStore +(│ [0-9,]+ +){3}│ 0 +│", writer.ToString());
        Assert.Matches("│ etcd [0-9.]+ +(│ [0-9,]+ +){3}│ 0 +│", writer.ToString());
        Assert.Matches("│ Redis [0-9.]+ +(│ [0-9,]+ +){3}│ [1-9]", writer.ToString());
    }

    [Fact]
    public async Task A_lost_zone_loses_nothing_and_a_lost_region_only_the_last_writes()
    {
        var (console, writer) = RecordedConsole.Create();
        var settings = new BenchSettings { Distance = true, Rows = "drill", Keys = 10_000, Rounds = 1, Seconds = 1 };

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.Equal(2, writer.ToString().AsSpan().Count("The leader's zone is lost, and 0 of"));
        Assert.Equal(2, writer.ToString().AsSpan().Count("The proxy answered"));
    }

    [Fact]
    public async Task Background_work_is_timed_and_fails_no_write()
    {
        var (console, writer) = RecordedConsole.Create();
        var settings = new BenchSettings { Background = true, Keys = 10_000, Rounds = 1, Seconds = 1 };

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.Equal(2, writer.ToString().AsSpan().Count("│ p99 of writes during a"));
    }

    [Fact]
    public async Task Slow_shared_storage_causes_no_election_and_no_error()
    {
        var (console, writer) = RecordedConsole.Create();
        var settings = new BenchSettings { SlowDisk = true, Rows = "shared" };

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.Matches("│ never +│ [0-9,.]+ +│ 0 +│ 0 +│", writer.ToString());
    }

    [Fact]
    public async Task Every_workload_runs_without_errors_and_is_saved()
    {
        var settings = new BenchSettings
        {
            Workloads = true,
            Alone = true,
            Followers = 2,
            Connections = [2],
            Seconds = 0.05,
            Rounds = 1,
            Keys = 1500,
            Output = _directory.FullName,
        };
        var (console, writer) = RecordedConsole.Create();

        var exitCode = await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.True(exitCode == 0, writer.ToString());
        var csv = await File.ReadAllLinesAsync(Path.Combine(_directory.FullName, "workloads.csv"), TestRun.Token);
        Assert.Equal(
            WorkloadCatalog.Create(settings.Keys, settings.ValueBytes).Select(workload => workload.Id),
            csv.Skip(1).Select(line => line.Split(',')[0]));
    }

    [Theory]
    [InlineData("http", "etcd", 4)]
    [InlineData("transfers", "Redis", 8)]
    public async Task The_table_of_commands_compares_more_than_commands(string rows, string store, int expectedRows)
    {
        var csv = await RunBesideRedisAsync(new BenchSettings { Commands = true, Rows = rows, Keys = 1500 });

        Assert.Equal(expectedRows, Regex.Count(csv, "\"KvStore\",1,"));
        Assert.Equal(expectedRows, Regex.Count(csv, $"\"{store} [0-9.]+\",1,"));
        Assert.True(File.Exists(Path.Combine(_directory.FullName, "workloads.png")));
    }

    [Theory]
    [InlineData("sidekiq")]
    [InlineData("celery")]
    [InlineData("output-cache")]
    public async Task An_application_completes_its_jobs_on_KvStore_and_on_Redis(string row)
    {
        var csv = await RunBesideRedisAsync(new BenchSettings { Rows = row });

        Assert.Equal(2, Regex.Count(csv, $"\n{row},\"(KvStore|Redis [0-9.]+)\",1,"));
    }

    [Fact]
    public async Task Every_reader_row_runs_and_neither_endpoint_returns_a_stale_value()
    {
        var settings = new BenchSettings
        {
            Readers = true,
            Followers = 2,
            CpuPercent = 100,
            Connections = [2],
            Seconds = 0.2,
            Rounds = 1,
            Keys = 100,
        };
        var (console, writer) = RecordedConsole.Create();

        await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        var output = writer.ToString();
        Assert.Equal(ReaderBenchmark.Rows.Count, Regex.Count(output, "│ ratio +(│ +[0-9.]+ ){4}│"));
        Assert.Equal(2, Regex.Count(output, "│ stale reads +(│ +0 of [1-9][0-9,]* ){2}│"));
    }

    [Fact]
    public async Task A_restarted_follower_catches_up_on_all_keys()
    {
        var settings = new BenchSettings { Alone = true, CatchUp = true, Followers = 2, Keys = 5000 };

        var output = await RunAndVerifyAsync(settings, expectedRows: 0, expectedNodes: 3);

        Assert.Matches(@"a restarted follower caught up in \d+\.\d s", output);
    }

    [Fact]
    public async Task A_new_member_receives_all_keys_in_every_round()
    {
        var settings = new BenchSettings { Alone = true, NewMember = true, Followers = 2, Keys = 50_000, Rounds = 2 };
        var (console, writer) = RecordedConsole.Create();

        var exitCode = await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.True(exitCode == 0, writer.ToString());
        Assert.Equal(2, Regex.Count(writer.ToString(), @"all 4 nodes are identical, index \d+, 50000 keys,"));
    }

    [Fact]
    public async Task Every_large_data_set_is_loaded_and_read_back()
    {
        var settings = new BenchSettings { LargeData = true, Keys = 30_000, Seconds = 0.05, Rounds = 1 };
        var (console, writer) = RecordedConsole.Create();

        var exitCode = await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.True(exitCode == 0, writer.ToString());
        Assert.Equal(settings.GetDataSets().Count, Regex.Count(writer.ToString(), @"items read per second\W+[1-9]"));
    }

    [Fact]
    public async Task The_nodes_exit_when_the_tool_is_killed()
    {
        string[] arguments =
            [typeof(BenchCommand).Assembly.Location, "--alone", "--keys", "100", "--seconds", "600"];
        var startInfo = new ProcessStartInfo("dotnet", arguments) { RedirectStandardOutput = true };
        startInfo.Environment["TMPDIR"] = _directory.FullName;
        using var tool = Process.Start(startInfo)!;
        try
        {
            await ReadUntilAsync(tool.StandardOutput, "preloading");
            Assert.True(CountNodeProcesses() >= 6);
        }
        finally
        {
            tool.Kill();
        }

        await Eventually.IsTrueAsync("all nodes to exit", () => Task.FromResult(CountNodeProcesses() == 0));
    }

    private static async Task<string> RunAndVerifyAsync(BenchSettings settings, int expectedRows, int expectedNodes)
    {
        var (console, writer) = RecordedConsole.Create();

        var exitCode = await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        var output = writer.ToString();
        var rows = TableRowRegex().Matches(output);
        Assert.Equal(0, exitCode);
        Assert.Equal(expectedRows, rows.Count);
        Assert.All(rows, row => Assert.Equal("0", row.Groups["errors"].Value));
        Assert.Matches($@"KvStore: all {expectedNodes} nodes are identical, index \d+, {settings.Keys} keys,", output);
        return output;
    }

    private static async Task ReadUntilAsync(StreamReader reader, string text)
    {
        while (await reader.ReadLineAsync() is { } line)
        {
            if (line.Contains(text, StringComparison.Ordinal))
            {
                return;
            }
        }

        Assert.Fail($"The tool exited without printing '{text}'.");
    }

    [GeneratedRegex(
        "^│ KvStore[^│]*│ +[0-9,]+ │ +[0-9.]+ │ +[0-9.]+ │ +(?<errors>[0-9,]+) │",
        RegexOptions.Multiline)]
    private static partial Regex TableRowRegex();

    // Runs one short round of each selected workload, and returns the CSV, which lacks the rounds that have failed.
    private async Task<string> RunBesideRedisAsync(BenchSettings selection)
    {
        var settings = selection with
        {
            Workloads = true,
            Systems = "redis",
            Followers = 2,
            Connections = [4],
            Seconds = 0.05,
            Rounds = 1,
            Output = _directory.FullName,
        };
        var (console, writer) = RecordedConsole.Create();

        var exitCode = await new BenchCommand(console).RunAsync(settings, CancellationToken.None);

        Assert.True(exitCode == 0, writer.ToString());
        return await File.ReadAllTextAsync(Path.Combine(_directory.FullName, "workloads.csv"), TestRun.Token);
    }

    // The nodes and their watchdogs are recognized by their working directories, which are under the tool's TMPDIR.
    private int CountNodeProcesses() => Process.GetProcesses().Count(process =>
    {
        using (process)
        {
            var workingDirectory = new FileInfo($"/proc/{process.Id}/cwd").LinkTarget;
            return workingDirectory?.StartsWith(_directory.FullName, StringComparison.Ordinal) == true;
        }
    });
}
