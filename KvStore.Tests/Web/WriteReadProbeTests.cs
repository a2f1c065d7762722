using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>Tests the probe against stub nodes. <see cref="LiveClusterTests"/> runs it against real ones.</summary>
public sealed class WriteReadProbeTests
{
    [Fact]
    public async Task The_write_and_the_latest_reads_are_traced_and_local_reads_are_not()
    {
        using var nodes = new StubNodes(
            (_, request) => request == "POST /keys" ? new { version = 1 } : Text("k", "v", 1));

        var probe = await RunProbeAsync(nodes);

        Assert.Matches("^00-[0-9a-f]{32}-[0-9a-f]{16}-01$", nodes.TraceParents["POST /keys"]);
        Assert.EndsWith("-00", nodes.TraceParents["GET /keys/k"], StringComparison.Ordinal);
        var traceIds = probe.Nodes.Select(node => probe.GetRead(node, ReadConsistency.Latest)!.TraceId);
        Assert.Matches($"^00-({string.Join('|', traceIds)})-.*-01$", nodes.TraceParents["GET /keys/k?latest=true"]);
    }

    [Fact]
    public async Task A_read_is_stale_only_if_its_version_is_older_regardless_of_its_value()
    {
        using var nodes = new StubNodes((node, request) => (node, request) switch
        {
            (_, "POST /keys") => new { version = 9 },
            ("follower1", _) => Text("k", "v", 7),
            _ => Text("k", "another client's value", 11),
        });

        var probe = await RunProbeAsync(nodes);

        Assert.Equal([false, true, false], GetLocalStaleness(probe));
    }

    [Fact]
    public async Task Session_and_latest_reads_see_the_write_while_local_reads_are_stale()
    {
        using var nodes = new StubNodes((_, request) => request switch
        {
            "POST /keys" => new { version = 9, token = "1-9" },
            "GET /keys/k" => Text("k", "old", 7),
            "GET /keys/k?after=1-9" or "GET /keys/k?latest=true" => Text("k", "new", 9),
            _ => null,
        });

        var probe = await RunProbeAsync(nodes);

        Assert.Equal([true, true, true], GetLocalStaleness(probe));
        foreach (var node in probe.Nodes)
        {
            Assert.Equal("new", probe.GetRead(node, ReadConsistency.Session)!.Found!.Value);
            Assert.Equal("new", probe.GetRead(node, ReadConsistency.Latest)!.Found!.Value);
        }
    }

    [Fact]
    public async Task If_the_write_fails_the_error_is_reported_and_no_read_is_stale()
    {
        using var nodes = new StubNodes((node, _) => node == "leader" ? null : Text("k", "v", 5));

        var probe = await RunProbeAsync(nodes);

        Assert.StartsWith("http://leader cannot be reached: ", probe.WriteError, StringComparison.Ordinal);
        Assert.Equal([false, false, false], GetLocalStaleness(probe));
    }

    private static IEnumerable<bool> GetLocalStaleness(WriteReadProbe probe) =>
        probe.Nodes.Select(node => probe.IsStale(probe.GetRead(node, ReadConsistency.Local)));

    private static async Task<WriteReadProbe> RunProbeAsync(StubNodes nodes)
    {
        var probe = new WriteReadProbe(nodes.Client, StubNodes.View, "k", "v");
        await probe.RunAsync(() => { }, default);
        return probe;
    }

    private static object Text(string key, string value, long version) => new { key, value, version };
}
