namespace KvStore.Storage;

/// <summary>A measurement of a store and of the volume that holds it.</summary>
/// <param name="CapacityBytes">The size of the volume.</param>
/// <param name="AvailableBytes">How much more this process can write to the volume.</param>
/// <param name="StateBytes">
/// The size of the state machine as it is stored: compressed, and with the deleted rows that still await compaction.
/// </param>
public readonly record struct DiskUsage(long CapacityBytes, long AvailableBytes, long StateBytes)
{
    /// <summary>
    /// The fraction of <see cref="BlobBytes"/> that should stay free. Blob files are reclaimed in passes that fit into
    /// the free space, and each pass rewrites all keys.
    /// </summary>
    public const int BlobReserveDivisor = 16;

    /// <summary>The most free space that is reserved by default, unless there are many blob files.</summary>
    public const long MaxReserveBytes = 1L << 30;

    private const long MaxBudgetBytes = 4L << 30;

    /// <summary>The part of <see cref="StateBytes"/> that is in blob files, apart from its keys.</summary>
    public long BlobBytes { get; init; }

    /// <summary>
    /// Returns the size to which buffers, files and the log are scaled, so that they leave most of a small volume or
    /// quota to the data. From 4 GiB on, they have their full sizes.
    /// </summary>
    /// <param name="quotaBytes">The limit on <see cref="StateBytes"/>; null for none.</param>
    public static long GetBudgetBytes(long capacityBytes, long? quotaBytes) =>
        Math.Min(Math.Min(capacityBytes, MaxBudgetBytes), 2 * quotaBytes ?? long.MaxValue);
}
