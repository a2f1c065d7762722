namespace KvStore.Tests.Harness;

/// <summary>How a <see cref="NamespaceNetwork"/> treats packets that would cross a partition.</summary>
public enum PartitionMode
{
    /// <summary>Packets are dropped silently.</summary>
    Dropped,

    /// <summary>The sender immediately receives a TCP reset.</summary>
    Refused,
}
