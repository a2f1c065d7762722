using KvStore.Storage;

namespace KvStore.Tests.Storage;

public sealed class CompactionPolicyTests
{
    private const long Mb = 1 << 20;

    private readonly CompactionPolicy _policy = new(minGarbageBytes: 4 * Mb, minOverwrittenBytes: 64 * Mb);

    public CompactionPolicyTests() => _policy.OnCompacted();

    [Theory]
    [InlineData(90, 100, false, 10_000, false)]
    [InlineData(120, 100, false, 10_000, true)]
    [InlineData(450, 100, true, 10_000, false)]
    [InlineData(550, 100, true, 10_000, true)]
    [InlineData(150, 100, true, 500, true)]
    [InlineData(11, 100, true, 0, true)]
    [InlineData(0, 1_300, true, 10_000, true)]
    public void Blob_files_are_rewritten_for_their_garbage_or_their_number(
        long garbageMb, int fileCount, bool isInBurst, long availableMb, bool isDue)
    {
        var size = new FamilySize(SstBytes: 50 << 20, BlobBytes: 950 << 20, garbageMb << 20);
        var policy = new CompactionPolicy(minGarbageBytes: 4 << 20, minOverwrittenBytes: 64 << 20);

        Assert.Equal(isDue, policy.ShouldRewriteBlobs(size, fileCount, isInBurst, availableMb * Mb));
    }

    [Theory]
    [InlineData(0, 100, 100_000, 25)] // A quarter of the data.
    [InlineData(0, 100, 1_000, 10)] // A quarter of the space.
    [InlineData(0, 100, 30, 1)]
    [InlineData(0, 100, 20, 0)]
    [InlineData(0, 4, 1_000, 4)]
    [InlineData(2_000, 2_000, 3_000, 1_060)] // RocksDB moves on to further files as it frees the empty ones.
    public void A_pass_over_the_blob_files_fits_into_the_space(int emptyCount, int fullCount, long spareMb, int count)
    {
        List<long> fileSizes = [.. new long[emptyCount], .. Enumerable.Repeat(25 * Mb, fullCount)];

        var fraction = CompactionPolicy.PlanBlobPass(fileSizes, spareMb * Mb, minPassBytes: 512 * Mb);

        Assert.Equal(count, (int)(fraction * fileSizes.Count));
    }

    [Fact]
    public void A_large_delete_is_compacted_once_it_has_ended()
    {
        Assert.False(Check(500 * Mb, garbageBytes: 200 * Mb, writtenBytes: Mb, isShortOfSpace: false));
        Assert.True(Check(500 * Mb, garbageBytes: 200 * Mb, writtenBytes: 0, isShortOfSpace: false));
    }

    [Theory]
    [InlineData(100_000, 500, false)]
    [InlineData(100_000, 500, true)]
    [InlineData(3, 3, false)]
    public void A_small_delete_is_not_worth_a_compaction(long fileMb, long garbageMb, bool isShortOfSpace) =>
        Assert.DoesNotContain(true, Repeat(_ => Check(fileMb * Mb, garbageMb * Mb, 0, isShortOfSpace)));

    [Fact]
    public void Steady_overwrites_are_left_to_RocksDb() =>
        Assert.DoesNotContain(true, Repeat(i => Check(100 * Mb, i * 20 * Mb, 20 * Mb, isShortOfSpace: false)));

    [Theory]
    [InlineData(20, false)]
    [InlineData(80, true)]
    public void A_burst_of_overwrites_is_compacted_afterwards_only_if_it_was_large(long garbageMb, bool isCompacted)
    {
        Assert.False(Check(100 * Mb, garbageMb * Mb, writtenBytes: garbageMb * Mb, isShortOfSpace: false));
        Assert.Equal(isCompacted, Check(100 * Mb, garbageMb * Mb, writtenBytes: 0, isShortOfSpace: false));
    }

    [Fact]
    public void A_large_delete_among_steady_overwrites_is_compacted() => Assert.Contains(
        true, Repeat(i => Check(500 * Mb, (300 + (i * 20)) * Mb, 20 * Mb, isShortOfSpace: false)));

    [Fact]
    public void A_hundredth_is_enough_when_space_is_short() =>
        Assert.True(Check(500 * Mb, garbageBytes: 5 * Mb, writtenBytes: 0, isShortOfSpace: true));

    [Fact]
    public void A_negative_estimate_counts_as_no_garbage() =>
        Assert.False(Check(500 * Mb, garbageBytes: -100 * Mb, writtenBytes: 0, isShortOfSpace: false));

    private bool Check(long fileBytes, long garbageBytes, long writtenBytes, bool isShortOfSpace) =>
        _policy.Check(fileBytes, garbageBytes, new AppliedBytes(writtenBytes, writtenBytes, 0), isShortOfSpace);

    private static List<bool> Repeat(Func<int, bool> check) => [.. Enumerable.Range(1, 30).Select(check)];
}
