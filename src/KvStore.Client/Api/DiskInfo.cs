namespace KvStore.Client;

/// <summary>A node's use of its disk.</summary>
/// <param name="UsedBytes">The size of the data directory.</param>
/// <param name="AvailableBytes">The free space on its volume.</param>
public sealed record DiskInfo(long UsedBytes, long AvailableBytes);
