using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>
/// The trial with nodes that answer what a test says; <see cref="LiveClusterTests"/> has it with real ones.
/// </summary>
public sealed class WriteReadProbeTests
{
    [Fact]
    public async Task Its_write_is_always_traced_and_its_reads_never()
    {
        using var nodes =
            new StubNodes((_, call) => call == "POST /keys" ? new { version = 1 } : new KeyInfo("k", "v", 1));

        var trial = await RunAsync(nodes);

        Assert.Matches($"^00-{trial.TraceId}-[0-9a-f]{{16}}-01$", nodes.TraceParents["POST /keys"]);
        Assert.EndsWith("-00", nodes.TraceParents["GET /keys/k"], StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_older_version_of_another_client_is_stale_and_a_newer_one_is_not()
    {
        using var nodes = new StubNodes((node, call) => (node, call) switch
        {
            (_, "POST /keys") => new { version = 9 },
            ("follower1", _) => new KeyInfo("k", "v", 7),
            _ => new KeyInfo("k", "another's", 11),
        });

        Assert.Equal([false, true, false], Stale(await RunAsync(nodes), ReadKind.Local));
    }

    [Fact]
    public async Task With_a_token_a_sessions_read_and_a_latest_one_stand_beside_a_stale_local_one()
    {
        using var nodes = new StubNodes((_, call) => call switch
        {
            "POST /keys" => new { version = 9, token = "1-9" },
            "GET /keys/k" => new KeyInfo("k", "old", 7),
            "GET /keys/k?after=1-9" or "GET /keys/k?latest=true" => new KeyInfo("k", "new", 9),
            _ => null,
        });

        var trial = await RunAsync(nodes);

        Assert.Equal([true, true, true], Stale(trial, ReadKind.Local));
        Assert.All(trial.Nodes, node => Assert.Equal("new", trial.Read(node, ReadKind.Session)!.Value!.Value));
        Assert.All(trial.Nodes, node => Assert.Equal("new", trial.Read(node, ReadKind.Latest)!.Value!.Value));
    }

    [Fact]
    public async Task Without_a_leader_it_ends_with_the_reason_and_judges_nobody()
    {
        using var nodes = new StubNodes((node, _) => node == "leader" ? null : new KeyInfo("k", "v", 5));

        var trial = await RunAsync(nodes);

        Assert.Equal("Nobody listens at its address.", trial.Error);
        Assert.Equal([false, false, false], Stale(trial, ReadKind.Local));
    }

    private static IEnumerable<bool> Stale(WriteReadProbe trial, ReadKind kind) =>
        trial.Nodes.Select(node => trial.IsStale(trial.Read(node, kind)));

    private static async Task<WriteReadProbe> RunAsync(StubNodes nodes)
    {
        var trial = new WriteReadProbe(nodes.Client, nodes.View, "k", "v");
        await trial.RunAsync(() => { }, default);
        return trial;
    }
}
