namespace KvStore.Tests.Simulation;

/// <summary>A copy of a machine's disk, such as the snapshot of a volume.</summary>
/// <param name="Terms">The term of each entry on the disk, by index, as the oracle knows them.</param>
internal sealed record DiskCopy(MemoryDisk Disk, IReadOnlyList<long> Terms);
