using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Replication;

/// <summary>The signal by which scrubs and snapshots yield to writers.</summary>
public sealed class WriteLoadTests
{
    [Fact]
    public void The_cluster_is_busy_only_while_it_commits_over_100_entries_per_second()
    {
        var load = new WriteLoad();

        Assert.False(load.IsBusy(TimeSpan.FromSeconds(1), commitIndex: 1_000, BulkLoad.None));
        Assert.True(load.IsBusy(TimeSpan.FromSeconds(2), commitIndex: 1_101, BulkLoad.None));
        Assert.False(load.IsBusy(TimeSpan.FromSeconds(4), commitIndex: 1_300, BulkLoad.None));
        Assert.False(load.IsBusy(TimeSpan.FromSeconds(4.001), commitIndex: 1_305, BulkLoad.None));
    }

    [Fact]
    public void A_bulk_load_is_busy_however_few_entries_it_has() =>
        Assert.True(new WriteLoad().IsBusy(TimeSpan.Zero, commitIndex: 1, BulkLoad.Blobs));
}
