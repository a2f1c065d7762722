using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The kind of a <see cref="DiskChange"/>.</summary>
internal enum DiskChangeKind
{
    Put,
    Delete,
    DeleteRange,
}

/// <summary>One operation of a write batch. For a range deletion, the value is the exclusive end key.</summary>
internal readonly record struct DiskChange(DiskChangeKind Kind, ColumnFamily Family, byte[] Key, byte[] Value);
