using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.SystemTests.Corruption;

/// <summary>The scrub of six node processes finds damage that no client meets.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ScrubTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const string AlteredKey = "short";

    private readonly ProcessCluster _cluster = new(output);

    public async ValueTask InitializeAsync()
    {
        await _cluster.StartAsync();
        await _cluster.WriteAsync(keyCount: 120); // Enough for the comparison to need three ranges.
        await _cluster.WriteAsync(AlteredKey, "original");
        await _cluster.WaitUntilHealthyAsync();
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData("the state machine")]
    [InlineData("the log")]
    public async Task A_flipped_bit_in_data_that_no_client_reads_is_found_and_repaired(string part)
    {
        var follower = _cluster.Nodes[2];
        await ScrubAsync(); // Moves all data into SST files.
        if (part == "the log")
        {
            BitRot.FlipInLog(follower.DataDirectory);
        }
        else
        {
            BitRot.FlipInState(follower.DataDirectory);
        }

        await RequestScrubAsync();

        await AssertOnlyRebuiltAsync(follower);
    }

    [Fact]
    public async Task A_flipped_bit_in_a_blob_file_is_found_and_repaired()
    {
        var follower = _cluster.Nodes[2];
        var random = new Random(1);
        for (var i = 0; !BitRot.GetLargestFirst(follower.DataDirectory, "*.blob").Skip(3).Any(); i++)
        {
            Assert.True(i < 1_000, "500 MB have left too few blob files.");
            var pairs = Enumerable.Range(0, 50).Select(_ => $"{random.Next()} {random.GetHexString(10_000)}");
            Assert.Equal("+OK", await _cluster.Nodes[0].ExecuteAsync($"MSET {string.Join(' ', pairs)}"));
        }

        await follower.KillAsync();

        // Any one of them may be unfinished, or be left over from a compaction, and so be deleted at the start.
        foreach (var file in BitRot.GetLargestFirst(follower.DataDirectory, "*.blob"))
        {
            if (new FileInfo(file).Length > 1_000)
            {
                BitRot.Flip(file, offset: 1_000);
            }
        }

        _cluster.Settings["SCRUB_RATE_MB"] = "100";
        await _cluster.StartAsync();

        await RequestScrubAsync();

        await AssertOnlyRebuiltAsync(follower);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task A_node_with_an_altered_row_is_outvoted_on_schedule_and_rebuilds(int nodeIndex)
    {
        var node = _cluster.Nodes[nodeIndex];
        await AlterAsync(node);
        Assert.Equal("altered", await node.Client.GetValueAsync(AlteredKey));

        _cluster.Settings["SCRUB_INTERVAL_SECONDS"] = "5";
        await _cluster.Nodes[0].KillAsync();
        _cluster.Start(_cluster.Nodes[0]);

        await AssertOnlyRebuiltAsync(node);
    }

    [Fact]
    public async Task Without_a_majority_nothing_is_deleted_until_the_operator_replaces_a_node()
    {
        ProcessNode[] altered = [.. _cluster.Nodes.Skip(3)];
        await AlterAsync(altered);

        await ScrubAsync();

        await Task.WhenAll(_cluster.Nodes.Select(node => node.WaitForAlarmAsync("divergence")));
        Assert.DoesNotContain(_cluster.Nodes, HasSetAside);
        Assert.Equal("altered", await altered[0].Client.GetValueAsync(AlteredKey));
        await _cluster.WriteAsync(keyCount: 1);

        await altered[0].KillAsync();
        altered[0].DeleteData();
        await _cluster.StartAsync();
        await RequestScrubAsync();

        await AssertOnlyRebuiltAsync(altered[1], altered[2]);
        await Task.WhenAll(_cluster.Nodes.Select(node =>
            node.WaitForStatusAsync("to clear its alarms", status => status.GetArray("alarms").Count == 0)));
    }

    private static bool HasSetAside(ProcessNode node) =>
        Directory.Exists(Path.Combine(node.DataDirectory, DataDirectory.SetAsideName));

    private async Task AlterAsync(params ProcessNode[] nodes)
    {
        foreach (var node in nodes)
        {
            await node.KillAsync();
            BitRot.AlterValue(node.DataDirectory, AlteredKey, "altered");
        }

        await _cluster.StartAsync();
    }

    private async Task RequestScrubAsync() => await _cluster.PostAdminAsync("/admin/scrub");

    // Only for the cluster's first scrub.
    private async Task ScrubAsync()
    {
        await RequestScrubAsync();
        await Task.WhenAll(_cluster.Nodes.Select(node => node.Client.WaitUntilScrubbedAsync(_cluster.Secret)));
    }

    private async Task AssertOnlyRebuiltAsync(params ProcessNode[] nodes)
    {
        await Eventually.IsTrueAsync("the rebuild", () => Task.FromResult(nodes.All(HasSetAside)));
        await _cluster.WaitUntilHealthyAsync();
        Assert.Equal(nodes, _cluster.Nodes.Where(HasSetAside));
        await Task.WhenAll(nodes.Select(_cluster.AssertHasAllValuesAsync));
    }
}
