using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using KvStore.Analysis.Bench;
using KvStore.Analysis.Common;

namespace KvStore.Tests.Analysis;

/// <summary>The benchmark as a whole, small.</summary>
[Collection(AnalysisTests.Name)]
public sealed partial class BenchTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-bench-tests-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_cluster_is_started_and_measured_without_an_error_and_ends_with_identical_nodes(bool reads)
    {
        var settings =
            new BenchSettings { Alone = true, Reads = reads, Connections = [2, 20], Seconds = 0.05, Keys = 100 };

        await RunAsync(settings, rows: reads ? 4 : 6, nodes: 6);
    }

    [Fact]
    public async Task A_plot_shows_every_contender_also_with_one_follower_killed()
    {
        var plot = Path.Combine(_folder.FullName, "plot.svg");
        var settings = new BenchSettings
        {
            Alone = true,
            Followers = 2,
            ValueBytes = 1 << 20,
            Connections = [1],
            Seconds = 0.05,
            Keys = 2,
            Plot = plot,
        };

        await RunAsync(settings, rows: 6, nodes: 2);

        var svg = await File.ReadAllTextAsync(plot);
        Assert.All(
            ["KvStore, RESP", "KvStore, RESP with WAIT", "KvStore, HTTP"], name => Assert.Contains($"\t{name}\n", svg));
        Assert.Equal(7, svg.Split("stroke-dasharray").Length - 1); // Three lines in each half, and that of the legend.
    }

    [Fact]
    public async Task A_follower_that_was_down_gets_all_keys()
    {
        var text = await RunAsync(
            new BenchSettings { Alone = true, CatchUp = true, Followers = 2, Keys = 5000 }, rows: 0, nodes: 3);

        Assert.Matches(@"a follower without them has them \d+\.\d s after its start", text);
    }

    [Fact]
    public void A_program_that_is_not_there_is_no_error() => Assert.Null(ServerProcess.Identify("no-such-program"));

    [Fact]
    public async Task Its_nodes_end_with_it_also_when_it_is_killed()
    {
        string[] arguments =
            [typeof(BenchCommand).Assembly.Location, "bench", "--alone", "--keys", "100", "--seconds", "600"];
        var start = new ProcessStartInfo("dotnet", arguments) { RedirectStandardOutput = true };
        start.Environment["TMPDIR"] = _folder.FullName;
        using var tool = Process.Start(start)!;
        while (await tool.StandardOutput.ReadLineAsync() is { } line
            && !line.Contains("writing", StringComparison.Ordinal))
        {
        }

        Assert.True(CountNodes() >= 6);
        tool.Kill();
        await Eventually.IsTrueAsync("the end of all nodes", () => Task.FromResult(CountNodes() == 0));
    }

    [Fact]
    public async Task Every_key_is_asked_for_once_and_every_answer_counts()
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        var load = new LoadGenerator(RedisProtocol.Reads());
        var running = Task.Run(() => load.Run(
            (IPEndPoint)server.LocalEndpoint,
            connections: 1,
            Enumerable.Range(0, 9),
            TimeSpan.MaxValue,
            CancellationToken.None));
        using var client = await server.AcceptTcpClientAsync();
        using var requests = new StreamReader(client.GetStream());
        var asked = new List<string>();
        while (asked.Count < 9)
        {
            if (await requests.ReadLineAsync() is { } line && line.StartsWith("key", StringComparison.Ordinal))
            {
                asked.Add(line);
                await client.GetStream()
                    .WriteAsync(asked.Count % 3 == 0 ? "$-1\r\n"u8.ToArray() : "$1\r\nv\r\n"u8.ToArray());
            }
        }

        await running;
        Assert.Equal(Enumerable.Range(0, 9).Select(key => $"key{key:0000000000}"), asked);
        Assert.Equal((6, 3, "$-1\r\n"), (load.LatencyMs.Count, load.Errors, load.FirstError));
    }

    private static async Task<string> RunAsync(BenchSettings settings, int rows, int nodes)
    {
        var (console, text) = RecordedConsole.Create();

        Assert.Equal(0, await new BenchCommand(console).ExecuteAsync(null!, settings, CancellationToken.None));

        var found = Row().Matches(text.ToString());
        Assert.Equal(rows, found.Count);
        Assert.All(found, row => Assert.Equal("0", row.Groups["errors"].Value));
        Assert.Matches($"KvStore: all {nodes} nodes hold the same, .*\"count\":{settings.Keys}", text.ToString());
        return text.ToString();
    }

    // Every process of a node works in the node's folder.
    private int CountNodes() => Process.GetProcesses().Count(process =>
    {
        using (process)
        {
            return new FileInfo($"/proc/{process.Id}/cwd")
                .LinkTarget?.StartsWith(_folder.FullName, StringComparison.Ordinal) == true;
        }
    });

    [GeneratedRegex("^│ KvStore[^│]*│ +[0-9,]+ │ +[0-9.]+ │ +[0-9.]+ │ +(?<errors>[0-9,]+) │", RegexOptions.Multiline)]
    private static partial Regex Row();
}
