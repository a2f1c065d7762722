using KvStore.Backup;

namespace KvStore.Tests.Backup;

/// <summary>
/// What every <see cref="IBackupTarget"/> guarantees. The system tests run these tests against real servers too.
/// </summary>
public abstract class BackupTargetContract : IDisposable
{
    private readonly Lazy<IBackupTarget> _target;

    protected BackupTargetContract()
    {
        _target = new Lazy<IBackupTarget>(() => CreateTarget("cluster"));
    }

    /// <summary>More objects than fit on one page of a listing.</summary>
    protected virtual int ManyObjects => 1_100;

    private protected IBackupTarget Target => _target.Value;

    public virtual void Dispose()
    {
        Target.Dispose();
        GC.SuppressFinalize(this);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(200_000)]
    [InlineData(20_000_000)]
    public async Task An_object_is_read_back_byte_for_byte(int sizeBytes)
    {
        var buffer = new byte[sizeBytes + 2];
        Random.Shared.NextBytes(buffer);
        var content = buffer.AsMemory(1, sizeBytes);

        await Target.PutAsync("a/b/object.bin", content, TestRun.Token);

        var stored = await Target.GetAsync("a/b/object.bin", TestRun.Token);
        Assert.NotNull(stored);
        Assert.True(content.Span.SequenceEqual(stored));
        Assert.Equal([new BackupObject("a/b/object.bin", sizeBytes)], await Target.ListAsync("", TestRun.Token));
    }

    [Fact]
    public async Task A_missing_object_is_null_and_deleting_it_succeeds()
    {
        Assert.Empty(await Target.ListAsync("", TestRun.Token));
        Assert.Empty(await Target.ListAsync("no/such/", TestRun.Token));
        Assert.Null(await Target.GetAsync("no/such/object", TestRun.Token));
        await Target.DeleteAsync("no/such/object", TestRun.Token);
    }

    [Fact]
    public async Task A_put_replaces_the_object_and_a_delete_removes_only_that_object()
    {
        await Target.PutAsync("log/1", "a longer value"u8.ToArray(), TestRun.Token);
        await Target.PutAsync("log/1", "short"u8.ToArray(), TestRun.Token);
        await PutAsync("log/10");
        Assert.Equal("short"u8.ToArray(), await Target.GetAsync("log/1", TestRun.Token));

        await Target.DeleteAsync("log/1", TestRun.Token);

        Assert.Null(await Target.GetAsync("log/1", TestRun.Token));
        Assert.Equal(["log/10"], await ListAsync(""));
        await Target.DeleteAsync("log/10", TestRun.Token);
        Assert.Empty(await ListAsync(""));
        await PutAsync("log/2");
        Assert.Equal(["log/2"], await ListAsync(""));
    }

    [Fact]
    public async Task A_listing_is_in_ordinal_order_and_a_prefix_can_end_anywhere()
    {
        string[] names = ["Z", "a-b", "a.b", "a/b", "a/c/d", "a/c0", "a0/b", "a_b"];
        await PutAsync([.. Enumerable.Reverse(names)]);

        Assert.Equal(names, await ListAsync(""));
        Assert.Equal(names[1..], await ListAsync("a"));
        Assert.Equal(["a/b", "a/c/d", "a/c0"], await ListAsync("a/"));
        Assert.Equal(["a/c/d", "a/c0"], await ListAsync("a/c"));
        Assert.Equal(["a/c/d"], await ListAsync("a/c/d"));
    }

    // The directories' names are prefixes of each other, so a walk of the tree and byte order disagree between pages.
    [Fact]
    public async Task A_listing_of_several_pages_is_complete()
    {
        string[] parents = ["log/", "log-", "log.d/", "log0/"];
        string[] names = [.. Enumerable.Range(0, ManyObjects).Select(i => $"{parents[i % parents.Length]}{i}")];

        await PutAsync(names);

        Assert.Equal(names.Order(StringComparer.Ordinal), await ListAsync(""));
    }

    [Fact]
    public async Task Targets_whose_locations_start_alike_are_separate()
    {
        using var other = CreateTarget("cluster2");
        await other.PutAsync("object", new byte[1], TestRun.Token);

        Assert.Empty(await ListAsync(""));
        Assert.Null(await Target.GetAsync("object", TestRun.Token));
    }

    [Theory]
    [InlineData("")]
    [InlineData("/a")]
    [InlineData("a/")]
    [InlineData("a//b")]
    [InlineData("a/.b")]
    [InlineData("a b")]
    public async Task A_name_that_is_not_portable_is_refused(string name) =>
        await Assert.ThrowsAsync<ArgumentException>(() => Target.PutAsync(name, new byte[1], TestRun.Token));

    [Fact]
    public async Task Cancellation_is_not_reported_as_a_failure_of_the_target() =>
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => Target.ListAsync("", new CancellationToken(canceled: true)));

    /// <summary>Creates an empty target whose location is private to this test and ends with the given name.</summary>
    private protected abstract IBackupTarget CreateTarget(string name);

    private protected async Task<string[]> ListAsync(string prefix) =>
        [.. (await Target.ListAsync(prefix, default)).Select(item => item.Name)];

    private protected Task PutAsync(params string[] names) => Parallel.ForEachAsync(
        names,
        new ParallelOptions { MaxDegreeOfParallelism = 4 },
        async (name, cancellationToken) => await Target.PutAsync(name, new byte[1], cancellationToken));
}
