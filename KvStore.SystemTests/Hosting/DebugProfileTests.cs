using System.Reflection;

namespace KvStore.SystemTests.Hosting;

/// <summary>Runs the AppHost as its debug profile does. SIGSTOP, like a breakpoint, suspends every thread.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class DebugProfileTests(ITestOutputHelper output) : IDisposable
{
    // Longer than the timeouts of elections, writes, the proxy, idle connections and the watchdog.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(35);

    private readonly TemporaryFolder _folder = new();
    private readonly ClusterLog _log = new();

    public void Dispose()
    {
        _log.MoveTo(output);
        _folder.Dispose();
    }

    [Fact]
    public async Task A_breakpoint_fails_no_write_and_causes_no_election_but_a_crash_does()
    {
        await using var run = await AppHostCluster.StartAsync(
            _folder.Path, _log, ["--DebugNodes=true", "--Followers=2", "--Parameters:write-quorum=2"]);
        var leader = run.Nodes[0];
        await Eventually.SucceedsAsync(async () => Assert.Equal("+OK", await leader.ExecuteAsync("SET ready 1")));
        var term = (await leader.GetJsonAsync("/")).GetInt64("term");

        foreach (var node in run.Nodes.Take(2))
        {
            Assert.Equal("Project", (await run.WaitForAsync(node.Id, _ => true)).ResourceType);
            var processId = (int)(await node.GetJsonAsync("/")).GetInt64("pid");
            AssertUnoptimized(processId);
            using var connected = await run.Primary.ConnectRedisAsync();
            await connected.ExecuteAsync("GET ready");

            await ChildProcess.RunCheckedAsync("kill", "-STOP", $"{processId}");
            var redis = Task.WhenAll(
                connected.ExecuteAsync($"INCR {node.Id}:old"), run.Primary.ExecuteAsync($"INCR {node.Id}:new"));
            var http = run.Primary.Client.PutKeyAsync("paused", node.Id);
            await Task.Delay(Pause, TestRun.Token);
            await ChildProcess.RunCheckedAsync("kill", "-CONT", $"{processId}");

            Assert.All(await redis, reply => Assert.Equal(":1", reply));
            (await http).AssertOk();
            Assert.Equal(term, (await leader.GetJsonAsync("/")).GetInt64("term"));
        }

        await run.KillAsync(leader);
        await Eventually.IsTrueAsync(
            "an election", async () => (await run.Nodes[1].GetJsonAsync("/")).GetInt64("term") > term);
        await run.StartAsync(leader);
        await Eventually.SucceedsAsync(async () => Assert.Equal("+OK", await run.Primary.ExecuteAsync("SET ready 2")));
    }

    private static void AssertUnoptimized(int processId)
    {
        var files = File.ReadLines($"/proc/{processId}/maps")
            .Where(line => Path.GetFileName(line) is "KvStore.Node.dll" or "KvStore.Raft.dll" or "KvStore.Storage.dll")
            .Select(line => line[line.IndexOf('/')..])
            .ToHashSet();
        Assert.Equal(3, files.Count);
        Assert.All(files, file =>
            Assert.True(Assembly.LoadFile(file).GetCustomAttribute<DebuggableAttribute>()!.IsJITOptimizerDisabled));
    }
}
